package recoverycmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// logLine is the format of one line of `backup log`: time, revision, operation, user and key.
const logLine = "%-*s  %8v  %-9s  %-8s  %s\n"

type logFlags struct {
	source
	temp              scratch
	from, to          bound
	deletions, values bool
	users             bool
	by                string
	keysMax           int
}

// logRecord is one entry in the output of `backup log`: a change of one key, or a change of users, roles or
// authentication.
type logRecord struct {
	Time      time.Time      `json:"time"`
	Revision  proto.Revision `json:"revision"`
	Operation string         `json:"operation"`
	Key       []byte         `json:"key"`
	User      string         `json:"user"`
	// Request is the kind of request: put, delete, txn, auth, or lease for the revocation or expiry of a lease.
	Request string `json:"request"`
	// Lease is the lease that ended.
	Lease int64 `json:"lease,omitempty"`
	// Expired is true if the lease expired, rather than being revoked by a client. It stays false if the leader ran etcd
	// or a troupe before 0.12, because those log an expiry as a revocation by root.
	Expired bool   `json:"expired,omitempty"`
	Value   []byte `json:"value,omitempty"`
	// Change describes a request of the kind auth, which has no key.
	Change string `json:"change,omitempty"`
	// TimeDoubtful is true if Time is known to be unreliable.
	TimeDoubtful bool `json:"time_doubtful,omitempty"`
}

func logCommand(e *cli.Env) *cobra.Command {
	var o logFlags
	cmd := &cobra.Command{
		Use: "log PREFIX", Short: "Show when keys or users changed, and who changed them", Args: cli.Args(0, 1),
		Long: "Replays the backup and prints each change to the keys with a prefix; \"\" selects all keys,\n" +
			"and the changes of users, roles and authentication too.\n" +
			"To undo the change of revision R, revert, restore or export with --to-revision R-1.\n" +
			"A lower bound saves time, because the replay begins at a later base.",
		Example: "  troupectl backup log /config/ --url /backups --from-time 2h --deletions",
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := strings.Join(args, "")
			if o.users && prefix != "" || !o.users && len(args) == 0 {
				return errors.New(`give either a PREFIX, which may be "", or --users`)
			}
			if err := checkAuthor(cmd, o.by); err != nil {
				return err
			}
			return o.run(cmd, e, prefix)
		},
	}
	o.addFlags(cmd)
	o.temp.addFlag(cmd)
	o.from.addFlags(cmd, "from", "Skip changes before this time", "Skip changes before this revision")
	o.to.addFlags(cmd, "to", "Stop at this time", "Stop after this revision")
	f := cmd.Flags()
	f.BoolVar(&o.deletions, "deletions", false, "Show only deletions")
	f.BoolVar(&o.values, "values", false, "Show the values that were put")
	f.BoolVar(&o.users, "users", false, "Show only the changes of users, roles and authentication; give no PREFIX")
	f.StringVar(&o.by, "by", "", "Show only the changes that this `user` has made")
	cli.CompleteFlag(cmd, "by")
	cmd.MarkFlagsMutuallyExclusive("users", "deletions")
	f.IntVar(&o.keysMax, "keys-per-revision", 10, "Count the keys of a revision beyond these; 0 and -w json show all")
	return cmd
}

func (o *logFlags) run(cmd *cobra.Command, e *cli.Env, prefix string) error {
	from, fromErr := o.from.target(cmd, e.Err)
	to, toErr := o.to.target(cmd, e.Err)
	switch {
	case fromErr != nil || toErr != nil:
		return errors.Join(fromErr, toErr)
	case to.Revision != 0 && from.Revision > to.Revision, !to.Time.IsZero() && from.Time.After(to.Time):
		return errors.New("the lower bound is after the upper bound")
	case o.keysMax < 0:
		return errors.New("--keys-per-revision cannot be negative")
	}
	s, err := o.open(cmd.Context(), e)
	if err != nil {
		return err
	}
	defer s.bar.Clear()
	if !cli.IsTerminal(e.Out) {
		s.Phase = nil // no progress bar, because it would mix with the output of a pager or a filter
	}
	printed := false
	return o.temp.use(cmd.Context(), func(database string) error {
		err := s.Changes(cmd.Context(), s.chains, from, to, database, func(c replay.Change) error {
			records, more, err := o.records(c, []byte(prefix), e.JSON())
			if err != nil || len(records) == 0 {
				return err
			}
			if s.Phase != nil {
				s.bar.Clear()
			}
			err = o.print(e, records, more, !printed)
			printed = true
			return written(err)
		})
		s.bar.Clear()
		if err == nil && !printed {
			fmt.Fprintln(e.Err, "No change matches")
		}
		if latest, _ := replay.Latest(s.chains); err == nil && to.Latest() && latest != nil {
			fmt.Fprintf(e.Err, "The backup ends with %s; the cluster may have later changes\n", describe(latest.End()))
		}
		return err
	})
}

// records returns the records to print for a change. Unless all is set or the flag is 0, it returns at most
// --keys-per-revision of them, and more counts the remaining matching keys, indexed by event kind (put or delete).
func (o *logFlags) records(c replay.Change, prefix []byte, all bool) (records []logRecord, more [2]int, err error) {
	if o.by != "" && c.Author() != o.by {
		return nil, more, nil
	}
	if c.Access != "" && len(prefix) == 0 && !o.deletions {
		return []logRecord{{
			Time: c.Time.UTC(), Revision: c.Revision, Operation: "ACCESS", Key: []byte{}, Change: c.Access,
			User: c.Request.GetHeader().GetUsername(), Request: "auth", TimeDoubtful: c.TimeDoubtful,
		}}, more, nil
	}
	for _, event := range c.Events {
		if o.users || !bytes.HasPrefix(event.Key, prefix) || o.deletions && event.Kind != proto.EventDelete {
			continue
		}
		if !all && o.keysMax > 0 && len(records) == o.keysMax {
			more[event.Kind]++
			continue
		}
		r := logRecord{
			Time: c.Time.UTC(), Revision: c.Revision, Operation: mvccpb.Event_EventType(event.Kind).String(),
			Key: event.Key, User: c.Request.GetHeader().GetUsername(), Request: "txn", TimeDoubtful: c.TimeDoubtful,
		}
		switch {
		case c.Request.Put != nil:
			r.Request = "put"
		case c.Request.DeleteRange != nil:
			r.Request = "delete"
		case c.Request.LeaseRevoke != nil:
			r.Request, r.Lease = "lease", c.Request.LeaseRevoke.ID
			if c.Request.GetHeader().GetAuthRevision() == proto.ExpiryAuthRevision {
				r.Expired = true
				r.User = ""
			}
		}
		if o.values {
			var pair mvccpb.KeyValue
			if err := protobuf.Unmarshal(event.KeyValue, &pair); err != nil {
				return nil, more, err
			}
			r.Value = pair.Value
		}
		records = append(records, r)
	}
	return records, more, nil
}

func (o *logFlags) print(e *cli.Env, records []logRecord, more [2]int, first bool) error {
	if e.JSON() {
		return cli.PrintEach(e, records, nil)
	}
	r := records[0]
	at, user := localTime(r.Time), cli.Text(cmp.Or(r.User, "-"))
	return cli.Print(e, r, func(w io.Writer) {
		if first {
			fmt.Fprintf(w, logLine, len(at), "TIME", "REVISION", "OPERATION", "USER", "KEY")
		}
		for _, r := range records {
			fmt.Fprintf(w, logLine, len(at), at, r.Revision, r.Operation, user, o.describeKey(e, r))
		}
		for kind, n := range more {
			if n > 0 {
				fmt.Fprintf(w, logLine, len(at), at, r.Revision, mvccpb.Event_EventType(kind), user,
					fmt.Sprintf("... and %d more", n))
			}
		}
	})
}

func (o *logFlags) describeKey(e *cli.Env, r logRecord) string {
	text := cli.Text(e.Bytes(r.Key))
	if o.values && r.Operation == "PUT" {
		text += " = " + cli.Text(e.Bytes(r.Value))
	}
	switch r.Request {
	case "auth":
		text = cli.Text(r.Change)
	case "txn":
		text += "  (transaction)"
	case "lease":
		text += fmt.Sprintf("  (lease %x %s)", r.Lease, r.leaseEnd())
	}
	if r.TimeDoubtful {
		text += "  (time doubtful)"
	}
	return text
}

func (r logRecord) leaseEnd() string {
	switch {
	case r.Expired:
		return "expired"
	case r.User == "" || r.User == "root":
		return "was revoked, or expired under etcd or troupe before 0.12"
	}
	return "was revoked"
}
