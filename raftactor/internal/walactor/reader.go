package walactor

import (
	"errors"
	"fmt"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/wal"
)

// Read requests committed entries from the segments on disk, as many as fit into one append message. The raft actor
// sends one Read at a time. A separate reader actor handles it, so that it delays no append. Done is called with the
// result, unless the reader actor stops first.
type Read struct {
	// For is the follower that needs the entries.
	For proto.MemberID
	// After and Through are as in wal.Reader.Read.
	After, Through proto.Index
	// BacklogBytesMax is set on the first read for a follower, and is 0 otherwise. The read fails if the entries from
	// After to Through take more bytes than this.
	BacklogBytesMax int64
	// Done runs on the reader actor. It must only send a message, and not block.
	Done func(wal.Committed, error)
	// tell sends a message to the wal actor. The Client sets it.
	tell func(Message) error
}

func (*Read) walMessage() {}

var errBacklog = errors.New("the entries that it lacks are too many")

// readerActor reads entries for followers that are behind the log in memory.
type readerActor struct {
	reader  *wal.Reader
	metrics *LogMetrics
	log     zerolog.Logger
}

func spawnReader(sys *actors.System, cfg *Config) (actors.Ref[*Read], error) {
	a := &readerActor{reader: wal.NewReader(cfg.Log), metrics: cfg.Meter.Metrics, log: cfg.Logger}
	return sys.Spawn(actors.Spec[*Read]{
		Name:     walName + "/reader",
		Policy:   actors.Reject[*Read](actors.Bound{Messages: readerInboxMessagesMax, Bytes: readerInboxBytesMax}),
		Behavior: func() actors.Behavior[*Read] { return a },
	})
}

// Start is part of actors.Behavior.
func (a *readerActor) Start(actors.Self[*Read]) error { return nil }

// Stop is part of actors.Behavior.
func (a *readerActor) Stop() {}

// Handle is part of actors.Behavior.
func (a *readerActor) Handle(_ actors.Self[*Read], batch []*Read) {
	for _, m := range batch {
		found, err := a.read(m)
		a.report(m, found, err)
		reportDamage(err, m.tell)
		m.Done(found, err)
	}
}

func (a *readerActor) read(m *Read) (wal.Committed, error) {
	if m.BacklogBytesMax > 0 {
		bytes, err := a.reader.BytesBetween(m.After, m.Through)
		if err != nil {
			return wal.Committed{}, err
		}
		if bytes > m.BacklogBytesMax {
			return wal.Committed{}, fmt.Errorf("%w: about %d bytes, the limit is %d", errBacklog, bytes, m.BacklogBytesMax)
		}
	}
	return a.reader.Read(m.After, m.Through, limits.MessageBytesMax)
}

func (a *readerActor) report(m *Read, found wal.Committed, err error) {
	bytes := 0
	for _, e := range found.Entries {
		bytes += len(e.GetData())
	}
	a.metrics.catchUpBytes.Add(float64(bytes))
	level, text := zerolog.InfoLevel, "member cannot catch up from the WAL and needs a snapshot"
	switch {
	case err == nil && m.BacklogBytesMax == 0:
		return
	case err == nil:
		text = "member is catching up from the WAL"
	case !errors.Is(err, wal.ErrNotRetained) && !errors.Is(err, errBacklog):
		level = zerolog.WarnLevel
	}
	a.log.WithLevel(level).Err(err).Stringer("remote-peer-id", m.For).Uint64("remote-peer-index", uint64(m.After)).
		Uint64("commit-index", uint64(m.Through)).Msg(text)
}
