package doctor

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// zfsTime is how long the program zfs has to answer.
const zfsTime = 5 * time.Second

// zfsProperties gives those of a dataset that matter, as "sync=standard"; none if it cannot be asked. They are no options of its mount.
func zfsProperties(dataset string) (properties []string) {
	ctx, cancel := context.WithTimeout(context.Background(), zfsTime)
	defer cancel()
	program, err := exec.LookPath("zfs")
	if err != nil {
		program = "/sbin/zfs" // which is not on everybody's path
	}
	out, err := exec.CommandContext(ctx, program, "get", "-H", "-o", "property,value", "sync,compression,recordsize", dataset).Output()
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(out)) {
		properties = append(properties, strings.Join(strings.Fields(line), "="))
	}
	return properties
}
