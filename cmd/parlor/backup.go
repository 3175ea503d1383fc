package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/spf13/cobra"
)

func backupCommand() *cobra.Command {
	var dir, rate string
	var stale, asJSON bool
	cmd := &cobra.Command{
		Use:   "backup FILE|-",
		Short: "Write a backup of the whole group to a file, while everybody works",
		Long: `Asks the running node of a data folder for a backup of the group's state: everything
that was acknowledged before, on whichever node. Any node can be asked, best one
that does not lead. Nobody waits for it; --rate bounds what it takes from the disk,
unless the table grows faster than that meanwhile: then the node copies the rest aside.

Pages and rows are checked on their way: of a damaged table there is no backup. The
file appears under its name only when it is whole. It holds everything, passwords'
hashes and keys too: keep it as you keep the data folder.
With - it goes to standard output, for a pipe.`,
		Example: `  parlor backup /backup/parlor-$(date +%F).parlor --data-dir /var/lib/parlor
  parlor backup - --data-dir /var/lib/parlor | ssh vault 'cat > noon.parlor'`,
		Args: oneArgument("backup needs the file to write, or - for standard output"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o := node.BackupOptions{Stale: stale}
			var err error
			if o.Rate, err = parseRate(rate); err != nil {
				return wrongUsef("--rate: %w", err)
			}
			done, err := takeBackup(cmd, dir, args[0], o)
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if args[0] == standardStream {
				out = cmd.ErrOrStderr()
			}
			if asJSON {
				return printJSON(out, done)
			}
			printManifest(out, done.File, done.Manifest, done.SHA256)
			return nil
		},
	}
	addDataDir(cmd, &dir)
	cmd.Flags().StringVar(&rate, "rate", "32MB", "most to read per second, such as 100MB; 0 for the 128MB that a node sends at most")
	cmd.Flags().BoolVar(&stale, "stale", false, "take what this node has, without asking the others: when the group has no majority")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object (with - on standard error)")
	return cmd
}

// takenBackup is what backup prints.
type takenBackup struct {
	File     string        `json:"file"`
	SHA256   string        `json:"sha256"` // of the file
	Manifest node.Manifest `json:"manifest"`
}

// takeBackup has the running node of a data folder write a backup to path.
func takeBackup(cmd *cobra.Command, dir, path string, o node.BackupOptions) (takenBackup, error) {
	done := takenBackup{File: path}
	var err error
	if path == standardStream {
		if stdout, ok := cmd.OutOrStdout().(*os.File); ok && isTerminal(stdout) {
			return done, wrongUsef("standard output is a terminal: give a file, or send it through a pipe")
		}
		done.Manifest, done.SHA256, err = node.NewAdmin(dir).Backup(cmd.Context(), cmd.OutOrStdout(), o)
		return done, err
	}
	o.Onto = folder.DiskOf(filepath.Dir(path)).Device
	err = writeWhole(cmd.Context(), path, func(ctx context.Context, w io.Writer) error {
		done.Manifest, done.SHA256, err = node.NewAdmin(dir).Backup(ctx, w, o)
		return err
	})
	return done, err
}

// writeWhole makes a file that is there whole and on disk, or not at all, also if
// the command is interrupted. What exists is not overwritten.
func writeWhole(ctx context.Context, path string, write func(context.Context, io.Writer) error) (err error) {
	if _, err := os.Lstat(path); err == nil {
		return &fault.Error{Code: fault.Exists, Message: path + " exists already: give another name"}
	} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("looking for %s: %w", path, err)
	}
	ctx, stop := untilSignal(ctx)
	defer stop()
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("making %s: %w: name a file in a folder that the user who runs this may write to", path, err)
	}
	if err != nil {
		return fmt.Errorf("making %s: %w", path, err)
	}
	f := node.NewSparseFile(file)
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	err = write(ctx, f)
	if why := context.Cause(ctx); why != nil {
		err = fmt.Errorf("%s was not written: %w", path, why)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return fmt.Errorf("making %s: %w", path, err)
	}
	above, err := os.Open(filepath.Dir(path))
	if errors.Is(err, fs.ErrPermission) {
		return nil // one to drop files into, whose names come to disk when they may
	}
	if err != nil {
		return fmt.Errorf("making %s: %w", path, err)
	}
	defer func() { _ = above.Close() }()
	return above.Sync()
}

func printManifest(out io.Writer, file string, m node.Manifest, sum string) {
	_, _ = fmt.Fprintf(out, "file     %s\nsha256   %s\ntaken    %s by node %.8s, parlor %s\ngroup    %s\nindex    %d   term %d   state %s\nbytes    %d\n",
		file, sum, time.UnixMilli(m.CreatedAt).UTC().Format(time.RFC3339), m.NodeID, m.Version, m.ClusterID, m.Index, m.Term, m.StateHash, m.Size)
}

// oneArgument accepts exactly one word that is no flag.
func oneArgument(otherwise string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 || args[0] == "" {
			return wrongUsef("%s; see %s --help", otherwise, cmd.CommandPath())
		}
		return nil
	}
}
