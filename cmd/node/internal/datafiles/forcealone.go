package datafiles

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
)

// ForceAlone is --force-new-cluster. It does nothing to files that this start has made.
func (f *Files) ForceAlone(cfg *config.Config, seams Seams) error {
	if !f.Begun() || f.Founded {
		return nil
	}
	last := f.Recovered.Last()
	removed, err := raftactor.ForceAlone(f.Log, f.Recovered, f.Restored.Index, f.Restored.Membership)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	if len(removed) > 0 {
		ids, names := make([]string, len(removed)), make([]string, len(removed))
		for i, id := range removed {
			ids[i], names[i] = id.String(), f.Restored.Membership.NameOf(id)
		}
		seams.Log.Warn().Strs("removed", ids).Strs("removed-names", names).
			Stringer("local-member-id", f.Meta.Member).
			Uint64("dropped-entries", uint64(last)+uint64(len(removed))-uint64(f.Recovered.Last())).
			Msg("--force-new-cluster: the other members are removed without their consent; never start them again on " +
				"their data, and leave the flag out from now on")
		if err := noteForcedOut(cfg, seams.Disk, ids); err != nil {
			seams.Log.Warn().Err(err).Msg("could not record the removed members; they will not repair themselves")
		}
	}
	return nil
}

// The file member/forced-out lists the members that ForceAlone has removed, in hexadecimal, one on each line. The log
// does not tell them from those that an operator has removed in order to keep them out.

func forcedOutPath(cfg *config.Config) string {
	return filepath.Join(config.DataDir(cfg), "member", "forced-out")
}

func noteForcedOut(cfg *config.Config, d raftactor.Disk, ids []string) error {
	earlier, err := ReadSmall(d, forcedOutPath(cfg))
	if err != nil {
		return err
	}
	return WriteSmall(d, forcedOutPath(cfg), fmt.Appendln(earlier, strings.Join(ids, "\n")))
}

// ForcedOut returns the members that ForceAlone has ever removed in this directory. It fails only if the disk does.
func ForcedOut(cfg *config.Config, d raftactor.Disk) (ids []proto.MemberID, _ error) {
	text, err := ReadSmall(d, forcedOutPath(cfg))
	if proto.IsIOFailure(err) {
		return nil, err
	}
	for word := range strings.FieldsSeq(string(text)) {
		if id, err := strconv.ParseUint(word, 16, 64); err == nil {
			ids = append(ids, proto.MemberID(id))
		}
	}
	return ids, nil
}
