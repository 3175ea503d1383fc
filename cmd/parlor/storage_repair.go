package main

import (
	"fmt"
	"io"

	"github.com/parlorchat/parlor/node/stopped"
	"github.com/spf13/cobra"
)

func storageRepairCommand() *cobra.Command {
	var dir, from string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Make a damaged table what it was, without loss, or change nothing",
		Long: `Writes the table's file anew with all rows that can be read, and makes the others again:
from what the table has twice, by turning a single bit back, or from a backup, if they
have not changed since that was taken. What was written after the backup stays.

The new file takes the place of the old one only if its rows give the state hash that was
recorded. Otherwise nothing is changed, and the exit code is 1. It takes room in the data
folder for the new file, and for the backup's table.

This is for a group of one. A node that has others takes their table: parlor cluster reseed.`,
		Example: "  parlor storage repair --data-dir /var/lib/parlor --from /backup/last-night.parlor",
		Args:    noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var backup io.Reader
			if from != "" {
				file, err := openBackup(from)
				if err != nil {
					return err
				}
				defer func() { _ = file.Close() }()
				backup = file
			}
			r, err := stopped.RepairStorage(dir, backup, progressTo(cmd, asJSON, "rows saved"))
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if asJSON {
				return printJSON(out, r)
			}
			for _, d := range r.Damage {
				_, _ = fmt.Fprintf(out, "damage   %s\n", d)
			}
			_, _ = fmt.Fprintf(out, "rows     %d saved, %d made again\nthe table is whole: its rows give the state hash that was recorded\n", r.Saved, r.Mended)
			return nil
		},
	}
	addStoppedDir(cmd, &dir)
	cmd.Flags().StringVar(&from, "from", "", "file of a backup to take lost rows from, or - for standard input")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	return cmd
}
