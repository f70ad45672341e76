package data

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/proto"
)

const backupNote = "This member has a continuous backup, which this damage does not affect. See how far it reaches " +
	"with `troupectl backup list --url BACKUP_URL`; docs/restore.md says how to restore it"

func salvageCommand(e *cli.Env) *cobra.Command {
	var o salvageOptions
	cmd := &cobra.Command{
		Use: "salvage DIR --output-dir NEW", Short: "Save what is readable in a damaged data directory", Args: cli.Args(1, 1),
		Long: "Writes what is readable in a stopped member's files to a new directory, as a new cluster of one member.\n" +
			"It does not change DIR. It says what is lost or unverified, and how to put the result in place.\n" +
			"It is the last resort: `data verify` with the directories of all members says whether a sound copy holds as much.",
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.outputDir == "" {
				return errors.New("--output-dir is required: name an empty or absent directory")
			}
			if o.auth != "" && o.auth != "on" && o.auth != "off" {
				return fmt.Errorf("--auth=%q is neither on nor off", o.auth)
			}
			r, err := salvage(cmd.Context(), args[0], o)
			if err != nil {
				return fmt.Errorf("nothing was saved: %w", err)
			}
			return cli.Print(e, r, r.print)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.outputDir, "output-dir", "", "Data directory to create; must be empty or absent")
	f.StringVar(&o.walDir, "wal-dir", "", "The member's --wal-dir, if it has one")
	f.StringVar(&o.peerURLs, "initial-advertise-peer-urls", "", "Peer URLs of the member (default: those in its files)")
	f.StringVar(&o.auth, "auth", "", "Whether authentication is on or off, if its records are damaged")
	return cmd
}

// salvaged is the report of `data salvage`.
type salvaged struct {
	snapshotfile.Restored
	// HasBackup means that the member has a continuous backup.
	HasBackup bool `json:"archived"`
	// Source describes the database to which the WAL's requests were applied. Applied is the number of those requests.
	Source      string   `json:"source"`
	Applied     int      `json:"applied"`
	Lost        []string `json:"lost,omitempty"`
	Unverified  []string `json:"unverified,omitempty"`
	AuthEnabled bool     `json:"auth_enabled"`
	// HadPeers is false if the member is known to have been the only member of its cluster.
	HadPeers bool `json:"had_peers"`
	// Commands are the shell commands that replace the member's files with the salvaged files.
	Commands []string `json:"commands"`
	// LastIndex is the index of the last entry that the result includes.
	LastIndex proto.Index `json:"last_index"`
	// compare is the command that ranks the original data directory among the other members' directories.
	compare string
}

func (r *salvaged) print(w io.Writer) {
	if r.HasBackup {
		fmt.Fprintf(w, "%s.\n\n", backupNote)
	}
	fmt.Fprintf(w, "Saved revision %d into %s, from %s and %d requests of the WAL\n", r.Snapshot.Revision,
		cli.Text(r.DataDir), r.Source, r.Applied)
	snapshot.PrintMember(w, r.Restored)
	if r.Revision > r.Snapshot.Revision {
		fmt.Fprintln(w, "The revision is raised and compacted, so that it does not go back and watchers list again")
	}
	if r.AuthEnabled {
		fmt.Fprintln(w, "Authentication is on")
	} else {
		fmt.Fprintln(w, "Authentication is off")
	}
	if len(r.Lost)+len(r.Unverified) == 0 {
		fmt.Fprintln(w, "\nNothing is lost, and checksums vouch for all data. That assumes that these files are not an "+
			"older copy.")
	}
	printList(w, "Lost:", r.Lost)
	printList(w, "Unverified:", r.Unverified)
	if r.HadPeers {
		fmt.Fprintf(w, "\nThis is a new cluster of one member, with the entries up to index %d.\n"+
			"If the other members serve without this one, they have every write: replace this member instead.\n"+
			"Otherwise keep it and the original, because a sound member may lack some of these entries. Stop all members.\n"+
			"This command says how many, and whether a sound database and this member's WAL together hold them all:\n"+
			"    %s\nUse the result of one member only, and add the others with empty directories.\n", r.LastIndex,
			cli.Text(r.compare))
	}
	printList(w, "To put it in place, run this, and then start the member with its usual flags:", r.Commands)
}

func printList(w io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n", title)
	}
	for _, line := range lines {
		fmt.Fprintln(w, "   ", cli.Text(line))
	}
}

// putInPlace returns the commands that replace the member's files with the salvaged files, and keep the old files under
// other names. The commands rename neither the data directory nor --wal-dir, because those may be mount points.
func (m *member) putInPlace(r snapshotfile.Restored) (commands []string) {
	old := filepath.Join(m.files.Data, "member")
	if info, err := os.Stat(old); err == nil {
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && int(owner.Uid) != os.Geteuid() {
			commands = append(commands, fmt.Sprintf("chown -R %d:%d %s", owner.Uid, owner.Gid, quote(r.DataDir)))
		}
	}
	commands = append(commands,
		"mv "+quote(old)+" "+quote(old+"-"+rand.Text()[:8]+".broken"),
		"mv "+quote(filepath.Join(r.DataDir, "member"))+" "+quote(old))
	if m.files.SeparateWAL() {
		commands = append(commands, m.moveDefaultWAL()...)
	}
	return commands
}
