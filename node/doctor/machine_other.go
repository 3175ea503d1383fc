//go:build !linux

package doctor

// Elsewhere than on Linux these things are not looked at.

func (Patient) fileSystem(string) []Finding { return []Finding{skipped("file system")} }

// Hazard finds none.
func Hazard(string) (f Finding, found bool) { return f, false }

func clockSource() []Finding { return []Finding{skipped("clock")} }

func resourceLimits() (openFiles, fileBytes, addressBytes uint64) { return 0, 0, 0 }

func neverOvercommits() bool { return false }
