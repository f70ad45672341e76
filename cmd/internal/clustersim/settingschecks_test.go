package clustersim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"filippo.io/age"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
)

const keysInForce invariant = "no replaced key reads a write from after a majority had the new one"

// sharedSettings is the model of the backup settings after an entry. It is never changed in place.
type sharedSettings struct {
	// flags has every member. The value is nil until the member has published.
	flags map[proto.MemberID]*backupFlags
	// keys is 0 until a majority has had the same keys.
	keys, retired keySet
}

// settingsAfter reads what a command has published, and votes as the manual says. It ignores the product's own result.
func (w *world) settingsAfter(before sharedSettings, c *proto.Command) sharedSettings {
	if w.backups == nil || !slices.ContainsFunc(c.Writes, isMemberWrite) {
		return before
	}
	s := before
	s.flags = map[proto.MemberID]*backupFlags{}
	for _, m := range w.initialMembers {
		s.flags[m.ID] = nil
	}
	if before.flags != nil {
		s.flags = maps.Clone(before.flags)
	}
	for _, write := range c.Writes {
		if !isMemberWrite(write) {
			continue
		}
		id := proto.MemberID(must(strconv.ParseUint(string(write.Key), 16, 64)))
		if s.flags[id] = w.publishedFlags(write.Value); write.Delete {
			delete(s.flags, id)
		}
	}
	w.vote(&s)
	return s
}

func isMemberWrite(write proto.BucketWrite) bool { return write.Bucket == proto.BucketMembers }

func (w *world) publishedFlags(record []byte) *backupFlags {
	var stored proto.StoredMember
	if json.Unmarshal(record, &stored) != nil || stored.Settings == nil {
		return nil
	}
	b := stored.Settings.Backup
	f := &backupFlags{retention: b.Retention}
	if b.DefaultRetention { // the archive remembers the flag
		f.retention = w.backups.flags.retention
	}
	for i, key := range w.backups.keys {
		if slices.Contains(b.Keys, key.Recipient().String()) {
			f.keys |= 1 << i
		}
	}
	return f
}

func (w *world) vote(s *sharedSettings) {
	votes, voters := map[keySet]int{}, 0
	for _, f := range s.flags {
		if f != nil {
			votes[f.keys]++
		}
		if s.keys != 0 && f != nil || s.keys == 0 && (f == nil || f.keys != 0) {
			voters++
		}
	}
	for keys, n := range votes {
		switch {
		case keys == 0 || keys == s.keys || 2*n <= voters:
			continue
		case keys&s.retired != 0 && n < voters:
			w.count["retired keys held back"]++
			continue
		case keys&s.retired != 0:
			w.count["retired keys taken back by all"]++
		case s.keys != 0 && n < voters:
			w.count["keys replaced by a majority"]++
		}
		s.keys, s.retired = keys, (s.retired|s.keys)&^keys
	}
}

// keysNamed returns the keys that have these IDs.
func (w *world) keysNamed(ids []string) (set keySet) {
	for i := 0; w.backups != nil && i < keyCount; i++ {
		if slices.Contains(ids, continuous.KeyIDs([]age.Recipient{w.backups.keys[i].Recipient()})[0]) {
			set |= 1 << i
		}
	}
	return set
}

// headerOf returns an empty header for an object without one.
func headerOf(object []byte) (h continuous.Header) {
	if lines := bytes.SplitN(object, []byte("\n"), 3); len(lines) == 3 {
		_ = json.Unmarshal(lines[1], &h)
	}
	return h
}

// checkBackupKeys requires that a segment or a base has the keys that were in force at its last entry, or later
// ones. While none are in force, a member with keys must use its own. Other checkers verify that a header names the
// true keys.
func (p *process) checkBackupKeys(object []byte) {
	w, h, own := p.w, headerOf(object), p.backupWriter.flags.keys
	var last proto.Index
	switch {
	case w.backups == nil || p.retired || w.isEarlier(h.Series):
		return
	case h.Segment != nil && h.Segment.Last > h.Segment.After:
		last = h.Segment.Last
	case h.Base != nil:
		last = h.Base.At.Index
	default:
		return
	}
	used := w.keysNamed(h.Keys)
	if used != own {
		w.count["object encrypted to other keys than its writer's"]++
	}
	if !slices.ContainsFunc(w.log[last:], func(e *entry) bool {
		if e.settings.keys != 0 {
			return used == e.settings.keys
		}
		return used == own || own == 0 && (used != 0 || !e.settings.anyKeys())
	}) {
		w.fail(keysInForce, "%s, with keys %b, has encrypted %s up to entry %d to %b, but %b were in force", p.Name, own,
			h.Name, last, used, w.log[last].settings.keys)
	}
}

func (s sharedSettings) anyKeys() bool {
	for _, f := range s.flags {
		if f != nil && f.keys != 0 {
			return true
		}
	}
	return false
}

// expiredUntil returns the latest time whose state has ever been older than the longest retention then, counting a
// member's own. It is 0 if there is none.
func (p *process) expiredUntil() (until time.Duration, retentions string) {
	w, own := p.w, p.backupWriter.flags.retention
	end := w.now()
	for _, e := range slices.Backward(w.log) {
		longest := own
		for _, f := range e.settings.flags {
			if f != nil && longest != 0 && (f.retention == 0 || f.retention > longest) {
				longest = f.retention
			}
		}
		if end == w.now() && longest != own {
			w.count["retention shorter than another member's"]++
		}
		if longest != 0 && end-longest > until {
			until, retentions = end-longest, fmt.Sprintf("%v of its own, and %v at %v", own, longest, end)
		}
		end = e.time
	}
	return until, retentions
}
