// Package mirror implements make-mirror, which keeps a copy of a prefix in another cluster.
//
// The mirror has one position: the revision of the source that the copy equals. A comparison makes the copy equal to
// the source at a revision, and a watch moves the position on from there. Nothing is stored, so a start or a compaction
// costs a comparison.
//
// One goroutine makes all writes, and repeats each until it is answered. An unanswered attempt may still land after
// later writes: "put a 1" times out and is repeated, "put a 2" follows, and then the first attempt arrives. So may the
// last write of a mirror that was killed. That is why another comparison follows both after --recheck-after.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
)

// mirror is the state of one run. Its methods are for one goroutine.
type mirror struct {
	options
	source, destination *cluster
	report              *reporter
	position            position

	// compareAt and recheckAt are when a comparison is due, or zero: at once after a doubt, and for late writes.
	compareAt, recheckAt time.Time
	// pause is the last wait after a comparison that a compaction has overtaken, or 0 after one that it has not.
	pause time.Duration
	// pruneSkipped means that the last comparison has left extra keys, because the source was empty.
	pruneSkipped bool
	// lastPut is nil until the source has shown a key.
	lastPut *knownPut
	// unanswered holds the keys of writes that may land late. If the source lacks one, it has deleted it, so a
	// comparison deletes it even without --prune.
	unanswered map[string]bool
	// skippedRoot means that the user knows of the key that has no name in the copy.
	skippedRoot bool
}

func newMirror(o options, source, destination *cli.Env) *mirror {
	m := &mirror{
		options:     o,
		source:      newCluster(sideSource, source, o.prefix),
		destination: newCluster(sideDestination, destination, o.destPrefix),
		unanswered:  map[string]bool{},
	}
	m.report = newReporter(source, &m.position)
	return m
}

func (m *mirror) run(ctx context.Context) error {
	defer m.source.close()
	defer m.destination.close()
	defer m.report.bar.Clear()
	err := m.start(ctx)
	switch {
	case err != nil:
	case m.replays():
		err = m.replay(ctx)
	case m.ends():
		err = m.copyOnce(ctx)
	default:
		err = m.copyAndFollow(ctx)
	}
	if ctx.Err() != nil && !m.ends() {
		return m.report.status(stateStopped)
	}
	if replaced(err) {
		return cli.WithExit(exitReplaced, err)
	}
	return err
}

func (m *mirror) start(ctx context.Context) error {
	for _, c := range []*cluster{m.source, m.destination} {
		if err := m.connect(ctx, c); err != nil {
			return err
		}
	}
	if err := m.retry(ctx, m.source, m.pollSource); err != nil {
		return err
	}
	if err := m.retry(ctx, m.destination, m.pollDestination); err != nil {
		return err
	}
	if m.source.id == m.destination.id && m.overlap() {
		m.report.warn(fmt.Sprintf("both sides have the cluster ID %x, as separate clusters with equal flags do. If they "+
			"are one cluster, stop now: the mirror would copy its own writes", m.source.id))
	}
	return nil
}

func (m *mirror) copyAndFollow(ctx context.Context) error {
	m.recheckAt = time.Now().Add(m.recheckAfter)
	for {
		if err := m.compareLatest(ctx); err != nil {
			return err
		}
		compared := m.position.revision
		began := time.Now()
		if err := m.follow(ctx, forever); !compacted(err) {
			return err
		}
		m.report.warn(fmt.Sprintf("the source has compacted revision %d; comparing again", m.position.revision))
		// A compaction after a comparison's last read shows only now, as a watch that fails at once.
		if m.position.revision > compared || time.Since(began) > silenceMax {
			m.pause = 0
		} else if err := m.wait(ctx, m.overtaken()); err != nil {
			return err
		}
	}
}

// copyOnce need not wait for late writes while all come from one revision, because those change nothing.
func (m *mirror) copyOnce(ctx context.Context) error {
	revision := m.source.revision
	for {
		err := m.compare(ctx, revision)
		if compacted(err) {
			if err = actors.Pause(ctx, max(m.overtaken(), time.Until(m.recheckAt))); err == nil {
				err = m.retry(ctx, m.source, m.pollSource)
			}
			revision = m.source.revision
			m.compareAt = time.Now()
		}
		if err != nil || m.compareAt.IsZero() {
			return err
		}
	}
}

func (m *mirror) replay(ctx context.Context) error {
	if m.replayFrom > m.source.revision+1 {
		m.report.warn(fmt.Sprintf("the source is only at revision %d, and nothing before --rev %d is copied",
			m.source.revision, m.replayFrom))
	}
	m.position.advance(m.replayFrom - 1)
	through := forever
	if m.once {
		through = m.source.revision
	}
	err := m.follow(ctx, through)
	if compacted(err) {
		return cli.AdvisedError{
			Cause:  fmt.Errorf("the source's revision %d has been compacted", m.position.revision+1),
			Remedy: "  leave out --rev, so that the mirror compares both sides",
		}
	}
	if err != nil {
		return err
	}
	return m.report.status(stateStopped)
}

func compacted(err error) bool { return errors.Is(err, rpctypes.ErrCompacted) }

// exitReplaced tells a supervisor not to restart the mirror.
const exitReplaced = 5

// errSourceReplaced ends the mirror, because the copy may now be the only place that has the latest data.
var errSourceReplaced = errors.New("it was restored or replaced, so the mirror stops and leaves the copy as it is\n" +
	"  a restart would overwrite the copy; see with --dry-run what that changes")

// errDestinationReplaced ends the mirror, because the address may now lead to keys that were never a copy.
var errDestinationReplaced = errors.New("another cluster answers there, so the mirror stops\n" +
	"  a restart would overwrite its keys; see with --dry-run what that changes")

func replaced(err error) bool {
	return errors.Is(err, errSourceReplaced) || errors.Is(err, errDestinationReplaced)
}

func (m *mirror) pollSource(ctx context.Context) error {
	header, err := m.source.header(ctx)
	if err != nil {
		return err
	}
	if err := m.checkBump(ctx, header); err != nil {
		return err
	}
	return m.checkSource(header)
}

// checkSource takes the header of a linearizable read.
func (m *mirror) checkSource(header *pb.ResponseHeader) error {
	if change := m.source.observe(header); change != "" {
		return fmt.Errorf("%s: %w", change, errSourceReplaced)
	}
	m.position.sourceReached(m.source.revision, time.Now())
	return nil
}

func (m *mirror) pollDestination(ctx context.Context) error {
	header, err := m.destination.header(ctx)
	if m.replays() && errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
		return nil // a replay only needs to write
	}
	if err != nil {
		return err
	}
	return m.checkDestination(header)
}

// checkDestination takes the header of a linearizable read or a write.
func (m *mirror) checkDestination(header *pb.ResponseHeader) error {
	known := m.destination.id
	if change := m.destination.observe(header); change != "" {
		if m.destination.id != known {
			return fmt.Errorf("%s: %w", change, errDestinationReplaced)
		}
		m.report.warn("the destination was restored or replaced: " + change)
		m.compareAt = time.Now()
	}
	return nil
}

// rename returns a key's name in the copy. With --no-dest-prefix, the key that equals the prefix gets none.
func (m *mirror) rename(key []byte) (_ []byte, named bool) {
	renamed := append([]byte(m.destPrefix), key[len(m.prefix):]...)
	if len(renamed) == 0 && !m.skippedRoot {
		m.skippedRoot = true
		m.report.warn(fmt.Sprintf("the key %q is left out, because it is empty without its prefix", key))
	}
	return renamed, len(renamed) > 0
}
