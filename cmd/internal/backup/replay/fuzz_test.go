package replay_test

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/replay"
	"troupe/proto"
)

// FuzzBackup replaces one object of a chain. With a header it seals both, so that they get past
// the checksums and into the replay. Nothing may panic or hang, and a result must be a valid database.
func FuzzBackup(f *testing.F) {
	fx := newFixture(f)
	fx.Apply(nil)
	next := fx.Segment()
	names := fx.store.Names()
	// An entry is its term, type, time, size and request: here ID 1 and a put.
	entry := []byte{1, 0, 2, 10, 0x08, 1, 0x22, 6, 0x0a, 1, 'k', 0x12, 1, 'v'}
	next.Segment.End.Revision++
	for i, name := range names {
		for _, h := range append(fx.bases, next) {
			if h.Name == name {
				header, err := json.Marshal(h)
				must(f, err)
				f.Add(uint8(i), header, entry, uint8(0))
				f.Add(uint8(i), header, entry, uint8(next.Segment.End.Revision-1))
				f.Add(uint8(i), []byte{}, read(f, fx.store, name), uint8(0))
			}
		}
	}
	f.Fuzz(func(t *testing.T, object uint8, header, data []byte, revision uint8) {
		store, name := fx.copy(t), names[int(object)%len(names)]
		if len(header) > 0 {
			var h continuous.Header
			builder := continuous.NewBuilder(nil)
			_, err := builder.Write(data)
			must(t, err)
			_ = json.Unmarshal(header, &h) // what it has set counts
			h.Name = name
			sealed, err := builder.Seal(h)
			if err != nil {
				return
			}
			data = sealed.Data
		}
		must(t, store.Create(t.Context(), name, data))
		a, target := continuous.Backup{Store: store}, replay.Target{Revision: proto.Revision(revision)}
		r, err := restore(t, a, target)
		if err == nil && revision != 0 && r.digest.Revision != target.Revision {
			t.Errorf("got revision %d, want %d", r.digest.Revision, target.Revision)
		}
		chains, err := a.Chains(t.Context())
		must(t, err)
		path := filepath.Join(t.TempDir(), "db")
		_ = replay.Replayer{Backup: a}.Changes(t.Context(), chains, target, replay.Target{}, path,
			func(replay.Change) error { return nil })
		_, _ = replay.Replayer{Backup: a}.Verify(t.Context(), chains[0], path)
	})
}
