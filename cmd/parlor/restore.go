package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/server"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/spf13/cobra"
)

// restoreFlags are what restore is told.
type restoreFlags struct {
	file          string
	yes, foreign  bool
	save          string
	withoutBackup bool
	asJSON        bool
}

func restoreCommand() *cobra.Command {
	o := server.Options{Version: version}
	f := restoreFlags{}
	cmd := &cobra.Command{
		Use:   "restore FILE|-",
		Short: "Put a running group back to a backup, or make a new group of one",
		Long: `With the data folder of a running node: replaces the whole group's state, on all its
nodes, by that of the backup. What was written since the backup is lost; a backup of
it is taken first and its name printed. The group stays what it is: its nodes, its
certificates, its join tokens. Clients notice and load their state anew. Without --yes
nothing is changed: it only says what would happen.

With an empty data folder and --cluster: makes the first node of a new group that begins
with the backup's state, as parlor init does with an empty one. Run parlor serve
afterwards and join the other machines.

Either way the backup is checked to its last row before anything changes.
With - it comes from standard input, for a pipe.`,
		Example: `  parlor restore noon.parlor --data-dir /var/lib/parlor --yes
  parlor restore noon.parlor --data-dir /var/lib/parlor --cluster 10.0.0.1:7400 --http 0.0.0.0:8080
  zstdcat noon.parlor.zst | parlor restore - --data-dir /var/lib/parlor --yes`,
		Args: oneArgument("restore needs the file of a backup, or - for standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.file = args[0]
			if f.save == standardStream {
				return wrongUsef("--save needs the name of a file")
			}
			_, err := folder.Inspect(o.Dir)
			var notFormed *fault.Error
			if errors.As(err, &notFormed) && notFormed.Code == fault.NotFormed {
				if f.yes || !typed(cmd, "cluster") {
					return &wrongUse{&fault.Error{Code: fault.NotFormed, Message: fmt.Sprintf(
						"there is no node in %[1]s to put back: give the data folder of one that runs; or make a new group there with the state of the backup: parlor restore %[2]s --data-dir %[1]s --cluster HOST:PORT (its own address, and no --yes)",
						o.Dir, f.file)}}
				}
				return restoreNew(cmd, o, f)
			}
			if err != nil {
				return err
			}
			return restoreRunning(cmd, o.Dir, f)
		},
	}
	addMemberFlags(cmd, &o)
	flags := cmd.Flags()
	flags.Lookup("data-dir").Usage = "data folder of a running node, or an empty one for a new group"
	for _, name := range []string{"cluster", "cluster-listen", "http", "resp"} {
		flags.Lookup(name).Usage = "for a new group: " + flags.Lookup(name).Usage
	}
	flags.BoolVar(&f.yes, "yes", false, "do it: what the running group has written since the backup is lost")
	flags.BoolVar(&f.foreign, "foreign", false, "also if the backup is of another group than the running one")
	flags.StringVar(&f.save, "save", "", "file for the backup that is taken of the running group first (default in the data folder, under backups)")
	flags.BoolVar(&f.withoutBackup, "without-backup", false, "take no backup of the running group first")
	flags.BoolVar(&f.asJSON, "json", false, "print one JSON object")
	return cmd
}

// restoreNew makes the first node of a new group.
func restoreNew(cmd *cobra.Command, o server.Options, f restoreFlags) error {
	file, err := openBackup(f.file)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	formed, restored, err := server.RestoreNew(cmd.Context(), o, file)
	if err != nil {
		return err
	}
	if f.asJSON {
		return printJSON(cmd.OutOrStdout(), map[string]any{
			"cluster_id": formed.ClusterID, "node_id": formed.NodeID, "cluster": formed.Cluster,
			"join_token": formed.JoinToken, "restored": restored,
		})
	}
	_, _ = fmt.Fprintf(cmd.OutOrStdout(), `group       %s   (a new one, with the state of group %s at index %d, %s)
node        %s
cluster     %s
join token  %s      (for an hour; make more with parlor token create)
`, formed.ClusterID, restored.From.ClusterID, restored.From.Index, when(restored.From.CreatedAt), formed.NodeID, formed.Cluster,
		formed.JoinToken)
	printNext(cmd.OutOrStdout(), o.Dir, formed.Cluster)
	return nil
}

func when(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// longRestore is from how many bytes on the operator is told what he waits for.
const longRestore = 512 << 20

// restoreRunning puts a running group back to a backup.
func restoreRunning(cmd *cobra.Command, dir string, f restoreFlags) error {
	file, err := openBackup(f.file)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	manifest, backup, err := staging.Preview(file)
	if err != nil {
		return err
	}
	admin := node.NewAdmin(dir)
	status, err := admin.Status(cmd.Context())
	if err != nil {
		return err
	}
	if !f.foreign && manifest.ClusterID != status.ClusterID {
		return &fault.Error{Code: fault.WrongCluster, Message: fmt.Sprintf(
			"%s is a backup of group %s, this is group %s: if that is meant, say --foreign", backupName(f.file), manifest.ClusterID, status.ClusterID)}
	}
	if !f.yes {
		return &wrongUse{&fault.Error{Code: fault.Confirm, Message: fmt.Sprintf(
			"the state of group %s, now at index %d, would become that of %s, taken at %s at index %d, on all %d nodes; nothing was changed: add --yes to do it",
			status.ClusterID, status.Applied, backupName(f.file), when(manifest.CreatedAt), manifest.Index, len(status.Members))}}
	}
	tell := func(step string) {
		if manifest.Size >= longRestore {
			_, _ = fmt.Fprintln(cmd.ErrOrStderr(), step)
		}
	}
	saved := ""
	if !f.withoutBackup {
		tell("taking a backup of what there is now")
		if saved, err = saveFirst(cmd, dir, f.save); err != nil {
			return fmt.Errorf("taking a backup of what there is now (nothing was changed; --save names another place, --without-backup does without): %w", err)
		}
		// Now, for the node goes on if this command is ended, and a second try would save what the first has restored.
		_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "what there is now was saved as %s: restoring that undoes this\n", saved)
	}
	tell("the node checks every row while the group goes on; then writes wait until a majority has the table. This takes minutes, and parlor status shows the last part")
	restored, err := admin.Restore(cmd.Context(), backup, node.RestoreOptions{Foreign: f.foreign})
	if code(err) == fault.Unknown {
		return fault.New(fault.Unknown, "the node on the data folder "+dir+" has ended in the middle, and the group may have either state: restore again, on any node that runs")
	}
	if err != nil {
		return err
	}
	if f.asJSON {
		return printJSON(cmd.OutOrStdout(), map[string]any{"cluster_id": status.ClusterID, "restored": restored, "saved": saved})
	}
	_, _ = fmt.Fprintf(cmd.OutOrStdout(), "group    %s\nstate    as of %s (index %d of the backup, index %d now)\nepoch    %s\n",
		status.ClusterID, when(restored.From.CreatedAt), restored.From.Index, restored.Index, restored.Epoch)
	if saved != "" {
		_, _ = fmt.Fprintf(cmd.OutOrStdout(), "before   %s\n", saved)
	}
	return nil
}

// saveFirst takes a backup of what is about to be replaced. What it makes in the
// data folder belongs to the folder's owner, also if root restores.
func saveFirst(cmd *cobra.Command, dir, path string) (string, error) {
	o := node.BackupOptions{Rate: -1}
	if path != "" {
		_, err := takeBackup(cmd, dir, path, o)
		return path, err
	}
	backups, err := folder.MakeBackups(dir)
	if err != nil {
		return "", err
	}
	path = filepath.Join(backups, "before-restore-"+time.Now().UTC().Format("20060102T150405.000Z")+".parlor")
	if _, err := takeBackup(cmd, dir, path, o); err != nil {
		return "", err
	}
	return path, folder.GiveToOwner(dir, path)
}
