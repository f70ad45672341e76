package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/times"
)

// Without a backup, --to-time relies on the members' notes. They give no revision for a time, but two bounds: say, the
// cluster had reached revision 40, and had not passed 45. The revert goes to 40, so that no write after the time
// survives it. In return it undoes those of 41 to 45 that came just before the time. That is accepted for a few
// seconds, and for any length if none of them touched the selected keys.

// earlierMax is how far before --to-time a revert may go.
const earlierMax = 3 * time.Second

// placedTime is what the notes make of --to-time.
type placedTime struct {
	times.Bounds
	// changed says that a selected key was written or deleted between the bounds.
	changed bool
}

// earlier returns how much older than --to-time the target's keys may be.
func (p *placedTime) earlier() time.Duration {
	if p == nil || !p.changed {
		return 0
	}
	return (p.Earlier + time.Second/10 - 1).Truncate(time.Second / 10)
}

// meansBackup reports whether the user has tried to name a backup. A script whose variable is empty by mistake must
// fail, and not go on with less exact times.
func (r *reverter) meansBackup() bool {
	isSet := func(variable string) bool {
		_, set := os.LookupEnv(variable)
		return set
	}
	flags := []string{"url", "credentials-file", "identity-file", "chain", "temp-dir"}
	variables := []string{"TROUPE_BACKUP_URL", "TROUPE_BACKUP_CREDENTIALS_FILE"}
	return slices.ContainsFunc(flags, r.cmd.Flags().Changed) || slices.ContainsFunc(variables, isSet)
}

// placeTime finds the revision for a time, or refuses.
func (r *reverter) placeTime(ctx context.Context, at time.Time) (*placedTime, error) {
	if at.After(time.Now()) {
		return nil, errors.New("--to-time is in the future")
	}
	key, end := r.keys.bounds(r.keys.names[0])
	now, err := r.get(ctx, key, clientv3.WithCountOnly())
	if err != nil {
		return nil, err
	}
	limited, cancel := r.env.Timeout(ctx)
	defer cancel()
	table := times.Read(limited, r.env)
	p := &placedTime{Bounds: table.At(at, now.Header.Revision)}
	if p.Lowest == 0 {
		return nil, r.unplaced(table.Reach() + "\n  " + table.Advice)
	}
	compacted, err := kv.Events(ctx, r.env, r.client, key, end, p.Lowest+1, p.Highest, func(event *clientv3.Event) {
		p.changed = p.changed || r.keys.inNamespace(event.Kv.GetKey())
	})
	if err == nil {
		_, err = r.get(ctx, key, clientv3.WithCountOnly(), clientv3.WithRev(p.Lowest))
	}
	switch {
	case compacted != 0 || errors.Is(err, rpctypes.ErrCompacted):
		return nil, r.unplaced(fmt.Sprintf("%v, but revision %d is compacted, so only a backup has it", p.Bounds, p.Lowest))
	case err != nil:
		return nil, err
	case p.earlier() > earlierMax:
		return nil, r.unplaced(fmt.Sprintf("%v. The keys changed in between, and revision %d may be up to %v earlier\n  %s",
			p.Bounds, p.Lowest, p.earlier(), table.Advice))
	}
	return p, nil
}

func (r *reverter) unplaced(reason string) error {
	return fmt.Errorf("%s\n  choose a revision with `%s`, and pass --to-revision; "+
		"or name a continuous backup with --url or TROUPE_BACKUP_URL", reason, r.historyCommand(r.keys.names[0]))
}

// print adds a line to the plan, if the target comes from the notes.
func (p *placedTime) print(w io.Writer) {
	switch {
	case p == nil:
	case p.changed:
		fmt.Fprintf(w, "By the members' notes, revision %d may be up to %v earlier than --to-time.\n", p.Lowest, p.earlier())
	default:
		fmt.Fprintf(w, "By the members' notes, revision %d has these keys exactly as they were at --to-time.\n", p.Lowest)
	}
}
