package backupactor

import "github.com/rs/zerolog"

// noteKind is the text of a log line.
type noteKind string

const (
	noteNotExclusive noteKind = "the backup store has no conditional writes, so each member with --backup-url writes a " +
		"whole archive of its own"
	noteDiverged          noteKind = "the backup archive has entries that this member's history lacks"
	noteJoined            noteKind = "joined a chain of the backup archive"
	noteLeft              noteKind = "left a chain of the backup archive"
	noteLost              noteKind = "the backup store no longer holds this member's chain; was it unmounted or replaced?"
	noteKeysDiffer        noteKind = "the members encrypt the backup archive differently"
	noteGap               noteKind = "the backup archive has a gap, and goes on with a new base"
	noteChainListNotSaved noteKind = "failed to note the chain of the backup archive"
	noteOriginNotSaved    noteKind = "failed to note for the backup archive how the cluster began"
	noteWriting           noteKind = "this member now writes the backup archive"
	noteDamaged           noteKind = "the backup archive is damaged, and gets a new base"
	noteBaseSaved         noteKind = "saved a base in the backup archive"
	noteChainExpired      noteKind = "a chain of the backup archive has expired"
	noteRoundFailed       noteKind = "failed to write to the backup archive; it is tried again"
	noteMaintenanceFailed noteKind = "failed to maintain the backup archive; it is tried again"
	noteLatestFails       noteKind = "the latest moment of the backup archive cannot be restored"
	noteVanished          noteKind = "the backup archive has lost moments that were restorable; is its store mounted?"
	noteComplete          noteKind = "the backup archive no longer lacks moments that it should have"
	noteMemoryNotSaved    noteKind = "failed to note which moments the backup archive has"
	noteRecovered         noteKind = "the backup archive works again"
)

func (n note) write(log *zerolog.Logger) {
	var line *zerolog.Event
	switch h := n.object; n.kind {
	case noteJoined:
		line = log.Info().Str("chain", h.Chain()).Str("series", h.Series).Uint64("segment", h.Segment.Number)
	case noteBaseSaved:
		line = log.Info().Str("object", h.Name).Int64("revision", int64(h.Base.At.Revision)).Int64("bytes", h.Base.Bytes).
			Stringer("took", n.took)
	case noteLeft, noteWriting, noteChainExpired, noteRecovered, noteComplete:
		line = log.Info()
	default:
		line = log.Warn()
	}
	if n.chain != "" {
		line.Str("chain", n.chain)
	}
	if n.reason != "" {
		line.Str("reason", n.reason)
	}
	line.Err(n.err).Msg(string(n.kind))
}
