package replay_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay"
	"troupe/cmd/internal/backup/replay/backuptest"
	"troupe/proto"
)

type request = pb.InternalRaftRequest

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got %v, want an error with %q", err, part)
		}
	}
}

// draw returns a request of any kind. Many of them fail or change no key.
func draw(random *rand.Rand, revision proto.Revision) *request {
	key, lease := fmt.Sprint("k", random.IntN(6)), 1+random.Int64N(2)
	switch random.IntN(12) {
	case 0:
		return &request{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte("k3")}}
	case 1, 2:
		return &request{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 1}}
	case 3:
		return &request{LeaseRevoke: &pb.LeaseRevokeRequest{ID: lease}}
	case 4:
		return &request{Compaction: &pb.CompactionRequest{Revision: int64(revision) - random.Int64N(2)}}
	case 5:
		return &request{AuthUserAdd: &pb.AuthUserAddRequest{Name: key, Options: &authpb.UserAddOptions{NoPassword: true}}}
	case 6, 7:
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: backuptest.Put(key, "txn", 0).Put}}
		return &request{Txn: &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte(key)}}, Success: []*pb.RequestOp{put}}}
	case 8, 9:
		return backuptest.Put(key, "leased", lease)
	}
	return backuptest.Put(key, fmt.Sprint(revision), 0)
}

// fixture is a chain with three bases, and the state at each of its moments.
type fixture struct {
	*backuptest.History
	store         *storetest.Memory
	restorePoints []continuous.RestorePoint
	digests       map[proto.Index]replay.Digest
	bases         []*continuous.Header
}

func newFixture(t testing.TB, recipients ...age.Recipient) *fixture {
	f := &fixture{store: &storetest.Memory{Overwrites: true}, digests: map[proto.Index]replay.Digest{}}
	f.History = backuptest.New(t, f.store, 1, recipients...)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 60 {
		at := f.Apply(draw(random, f.RestorePoint().Revision))
		digest, err := f.Machine.Digest(t.Context())
		must(t, err)
		f.restorePoints, f.digests[at.Index] = append(f.restorePoints, at), digest
		if i%20 == 0 {
			f.bases = append(f.bases, f.Base())
		} else if i%7 == 3 {
			f.Segment()
		}
	}
	return f
}

func (f *fixture) copy(t testing.TB) *storetest.Memory {
	store := &storetest.Memory{Overwrites: true}
	for _, name := range f.store.Names() {
		must(t, store.Create(t.Context(), name, read(t, f.store, name)))
	}
	return store
}

func read(t testing.TB, store objectstore.Store, name string) []byte {
	data, err := store.Read(t.Context(), name, 1<<30)
	must(t, err)
	return data
}

type restored struct {
	replay.Result
	digest   replay.Digest
	warnings []error
}

// restore reopens the result, and checks that a failure leaves no file.
func restore(t testing.TB, a continuous.Backup, target replay.Target) (r restored, err error) {
	t.Helper()
	chains, err := a.Chains(t.Context())
	must(t, err)
	plan, err := replay.Replayer{Backup: a}.Choose(t.Context(), chains, target)
	if err != nil {
		return r, err
	}
	path := filepath.Join(t.TempDir(), "db")
	replayer := replay.Replayer{Backup: a, Warn: func(err error) { r.warnings = append(r.warnings, err) }}
	if r.Result, err = replayer.Restore(t.Context(), plan, path, nil); err != nil {
		if _, statErr := os.Stat(path); statErr == nil {
			t.Errorf("the database is left after: %v", err)
		}
		return r, err
	}
	store, err := replay.OpenStore(path, replay.StoreOptions{})
	must(t, err)
	if state := store.State(); state.Applied != r.RestorePoint.Index || state.Compacting() != nil {
		t.Errorf("%v: the database is at index %d, want %d and no compaction", target, state.Applied, r.RestorePoint.Index)
	}
	r.digest, err = store.Digest(t.Context())
	must(t, errors.Join(err, store.Close()))
	return r, nil
}

func (f *fixture) expect(t *testing.T, a continuous.Backup, target replay.Target, want proto.Index) restored {
	t.Helper()
	r, err := restore(t, a, target)
	must(t, err)
	if r.RestorePoint.Index != want || r.digest != f.digests[want] {
		t.Errorf("%v: got index %d with %+v, want %d with %+v", target, r.RestorePoint.Index, r.digest, want, f.digests[want])
	}
	return r
}

var hint = regexp.MustCompile(`last moment that can be restored is .* --to-(revision|index) (\d+)`)

func hinted(t *testing.T, err error) replay.Target {
	t.Helper()
	m := hint.FindStringSubmatch(fmt.Sprint(err))
	if m == nil {
		t.Fatalf("no last moment in: %v", err)
	}
	n, _ := strconv.Atoi(m[2])
	if m[1] == "index" {
		return replay.Target{Index: proto.Index(n)}
	}
	return replay.Target{Revision: proto.Revision(n)}
}

func TestRestore_EveryRevisionFromEveryBase(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	oneBase := f.copy(t)
	for _, base := range f.bases[1:] {
		must(t, oneBase.Delete(t.Context(), base.Name))
	}
	for _, a := range []continuous.Backup{{Store: f.store}, {Store: oneBase}} {
		for i, m := range f.restorePoints {
			if i+1 == len(f.restorePoints) || f.restorePoints[i+1].Revision > m.Revision {
				f.expect(t, a, replay.Target{Revision: m.Revision}, m.Index)
			} else if i%5 == 0 {
				f.expect(t, a, replay.Target{Time: m.Time.Add(time.Second / 2)}, m.Index)
			} else if i%5 == 3 {
				f.expect(t, a, replay.Target{Index: m.Index}, m.Index)
			}
		}
		if r := f.expect(t, a, replay.Target{}, f.RestorePoint().Index); !r.Open || len(r.warnings) > 0 {
			t.Errorf("the latest moment: %+v", r)
		}
	}
}

func TestRestore_TimeDoesNotDependOnTheBaseIfEntriesAreLate(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	h := backuptest.New(t, store, 1)
	h.Base()
	before := h.Now
	h.Now = h.Now.Add(100 * time.Second)
	want := h.Apply(backuptest.Put("k", "v", 0))
	h.Edit = func(header *continuous.Header) {
		if header.Base != nil {
			header.Base.At.Time = before.Add(30 * time.Second)
		}
	}
	base := h.Base()
	h.Apply(backuptest.Put("k", "later", 0))
	h.Segment()
	part := strings.Replace(base.Name, "/bases/", "/parts/", 1) + "/000000000001"
	store.Overwrites = true
	for range 2 {
		r, err := restore(t, continuous.Backup{Store: store}, replay.Target{Time: before.Add(time.Minute)})
		if must(t, err); r.RestorePoint.Index != want.Index {
			t.Errorf("from %s: got %+v, want %+v", r.Base, r.RestorePoint, want)
		}
		must(t, store.Create(t.Context(), part, nil))
	}
}

func damages(t *testing.T, f *fixture) map[string]func(name string) []byte {
	return map[string]func(string) []byte{
		"missing":   func(string) []byte { return nil },
		"empty":     func(string) []byte { return []byte{} },
		"truncated": func(name string) []byte { data := read(t, f.store, name); return data[:len(data)-1] },
		"header":    func(name string) []byte { data := read(t, f.store, name); data[40] ^= 1; return data },
		"payload":   func(name string) []byte { data := read(t, f.store, name); data[len(data)-2] ^= 1; return data },
		"renamed":   func(string) []byte { return read(t, f.store, continuous.SegmentName(f.Chain, 1)) },
		"foreign": func(name string) []byte {
			header := continuous.Header{Name: name, Series: "other"}
			if _, number, ok := strings.Cut(name, "/log/"); ok {
				n, _ := strconv.ParseUint(number, 10, 64)
				header.Segment = &continuous.Segment{Number: n}
			}
			object, err := continuous.NewBuilder(nil).Seal(header)
			must(t, err)
			return object.Data
		},
	}
}

func damage(t *testing.T, store objectstore.Store, name string, data []byte) {
	if must(t, store.Delete(t.Context(), name)); data != nil {
		must(t, store.Create(t.Context(), name, data))
	}
}

func verify(t testing.TB, a continuous.Backup) replay.Verification {
	chain, err := a.Chain(t.Context(), continuous.ChainName(backuptest.Cluster, 1))
	must(t, err)
	verification, err := replay.Replayer{Backup: a}.Verify(t.Context(), chain, filepath.Join(t.TempDir(), "db"))
	must(t, err)
	return verification
}

func TestRestore_DamagedSegment(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	last := f.Segment().Segment.Number - 1
	must(t, f.store.Delete(t.Context(), continuous.SegmentName(f.Chain, last+1)))
	for kind, damaged := range damages(t, f) {
		for _, n := range []uint64{2, last / 2, last} {
			if kind == "missing" && n == last {
				continue // nothing shows that it was ever written
			}
			name, a := continuous.SegmentName(f.Chain, n), continuous.Backup{Store: f.copy(t)}
			t.Log(kind, name)
			damage(t, a.Store, name, damaged(name))
			wantError(t, errors.Join(verify(t, a).Faults...), name)
			for _, base := range f.bases[1:] {
				must(t, a.Store.Delete(t.Context(), base.Name))
			}
			_, err := restore(t, a, replay.Target{})
			wantError(t, err, name)
			before, headerErr := a.SegmentHeader(t.Context(), f.Chain, n-1)
			must(t, headerErr)
			if r := f.expect(t, a, hinted(t, err), before.Segment.Last); len(r.warnings) == 0 {
				t.Error("no warning of the damage after the moment")
			}
		}
	}
}

func TestRestore_DamagedBase(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for kind, damaged := range damages(t, f) {
		for i, base := range f.bases {
			// The first part of the first base, the middle one of the second, and the last one of the third.
			part := continuous.PartName(f.Chain, filepath.Base(base.Name), uint64(i+1))
			for _, name := range []string{part, base.Name} {
				if kind == "missing" && name == base.Name {
					continue // like a base that is still being written
				}
				t.Log(kind, name)
				a, target := continuous.Backup{Store: f.copy(t)}, replay.Target{Index: base.Base.At.Index + 3}
				damage(t, a.Store, name, damaged(name))
				if i == 1 {
					wantError(t, errors.Join(verify(t, a).Faults...), name)
				}
				if i > 0 {
					wantError(t, errors.Join(f.expect(t, a, target, target.Index).warnings...), name)
					continue
				}
				_, err := restore(t, a, target)
				wantError(t, err, name)
			}
		}
	}
}

func TestRestore_BaseThatContradictsItsHeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Edit = func(h *continuous.Header) {
		if h.Base != nil {
			h.Base.At.Revision--
		}
	}
	base := f.Base()
	r := f.expect(t, continuous.Backup{Store: f.store}, replay.Target{}, f.RestorePoint().Index)
	wantError(t, errors.Join(r.warnings...), base.Name, "its header")
}

func TestRestore_Keys(t *testing.T) {
	t.Parallel()
	right, _ := age.GenerateX25519Identity()
	wrong, _ := age.GenerateX25519Identity()
	f := newFixture(t, right.Recipient())
	f.expect(t, continuous.Backup{Store: f.store, Identities: []age.Identity{wrong, right}}, replay.Target{},
		f.RestorePoint().Index)
	for want, identities := range map[error][]age.Identity{continuous.ErrNoKey: nil, continuous.ErrWrongKey: {wrong}} {
		_, err := restore(t, continuous.Backup{Store: f.store, Identities: identities}, replay.Target{})
		wantError(t, err, want.Error(), f.Chain+"/parts/", "--identity-file")
	}
}

func TestRestore_EntryThatCannotBeReplayed(t *testing.T) {
	t.Parallel()
	encode := func(r *request) []byte {
		r.ID = 1
		data, err := protobuf.Marshal(r)
		must(t, err)
		return data
	}
	for name, data := range map[string][]byte{
		"undecodable": {0xff}, "no content": encode(&request{}), "another revision": nil,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			good, a := f.RestorePoint(), continuous.Backup{Store: f.store}
			f.Apply(backuptest.Put("k", "v", 0))
			f.Replace(data)
			segment := f.Segment()
			_, err := restore(t, a, replay.Target{})
			wantError(t, err, segment.Name, "cannot be replayed")
			r, err := restore(t, a, hinted(t, err))
			if must(t, err); r.digest != f.digests[good.Index] {
				t.Errorf("got %+v, want %+v", r, good)
			}
		})
	}
}

func TestStore_PanicIsAnError(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]proto.Command{
		"store":   {Index: 1, Request: &request{}},
		"backend": {Index: 1, Writes: []proto.BucketWrite{{Bucket: proto.BucketMeta, Value: []byte("without a key")}}},
	} {
		store, err := replay.OpenStore(filepath.Join(t.TempDir(), "db"), replay.StoreOptions{})
		must(t, err)
		_, _ = store.Apply(t.Context(), &proto.Batch{Commands: []proto.Command{command}})
		wantError(t, store.Stop(), "has stopped: "+name)
		_ = store.Close() // it must return
	}
}

func TestRestore_Interrupted(t *testing.T) {
	t.Parallel()
	a := continuous.Backup{Store: newFixture(t).store}
	chains, err := a.Chains(t.Context())
	must(t, err)
	plan, err := replay.Replayer{}.Choose(t.Context(), chains, replay.Target{})
	must(t, err)
	for _, phase := range []string{"Reading", "Replaying"} {
		ctx, cancel := context.WithCancel(t.Context())
		r := replay.Replayer{Backup: a, Phase: func(label string) func(int64, int64) {
			return func(int64, int64) {
				if label == phase {
					cancel()
				}
			}
		}}
		dir := t.TempDir()
		_, err := r.Restore(ctx, plan, filepath.Join(dir, "db"), nil)
		if left, _ := os.ReadDir(dir); !errors.Is(err, context.Canceled) || len(left) > 0 {
			t.Errorf("while %s: got %v and the files %v", phase, err, left)
		}
		cancel()
	}
}

func TestChoose_GapsAndSeries(t *testing.T) {
	t.Parallel()
	store := &storetest.Memory{}
	a, h := continuous.Backup{Store: store}, backuptest.New(t, store, 1)
	put := func(h *backuptest.History, n int) {
		for range n {
			h.Apply(backuptest.Put("k", "v", 0))
		}
	}
	refused := func(target replay.Target, parts ...string) {
		t.Helper()
		_, err := restore(t, a, target)
		wantError(t, err, parts...)
	}
	gives := func(target replay.Target, chain string, revision proto.Revision) {
		t.Helper()
		r, err := restore(t, a, target)
		if must(t, err); r.Chain != chain || r.RestorePoint.Revision != revision {
			t.Errorf("%v: got %+v", target, r)
		}
	}
	put(h, 2)
	h.Segment()
	refused(replay.Target{}, "no usable base in chain c1-0001")
	h.Base() // revisions 3 to 5
	put(h, 2)
	h.Segment()
	put(h, 3)
	h.Gap()
	h.Segment()
	refused(replay.Target{}, "c1-0002 has no usable base", "--chain c1-0001 --to-revision 5")
	h.Base() // revisions 8 to 9
	put(h, 1)
	h.Segment()
	gives(replay.Target{}, "c1-0002", 9)
	refused(replay.Target{Revision: 2}, "after it is revision 3")
	refused(replay.Target{Revision: 6}, "--chain c1-0001 --to-revision 5", "--chain c1-0002 --to-revision 8")
	refused(replay.Target{Time: h.Now.Add(time.Second)}, "--chain c1-0002 --to-revision 9")

	empty := backuptest.New(t, store, 3)
	empty.Base() // revisions 1 to 3
	put(empty, 2)
	empty.Segment()
	refused(replay.Target{}, "2 different histories", "--chain c1-0002", "--chain c1-0003")
	refused(replay.Target{Revision: 3}, "--chain c1-0001", "--chain c1-0003")
	gives(replay.Target{Revision: 4}, "c1-0001", 4)
	gives(replay.Target{Revision: 2}, "c1-0003", 2)
}

func TestVerify(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	a := continuous.Backup{Store: f.store}
	if v := verify(t, a); len(v.Faults) > 0 || v.Compared != 2 || v.Last.Index != f.RestorePoint().Index {
		t.Fatalf("a sound chain: %+v", v)
	}
	f.Apply(backuptest.Put("k", "one", 0))
	other, err := protobuf.Marshal(&request{ID: 1, Put: backuptest.Put("k", "two", 0).Put})
	must(t, err)
	f.Replace(other)
	base := f.Base()
	wantError(t, errors.Join(verify(t, a).Faults...), base.Name+" differs from the replay")

	names := []string{continuous.SegmentName(f.Chain, 3), continuous.SegmentName(f.Chain, 4),
		continuous.SegmentName(f.Chain, 5)}
	for _, name := range names {
		damage(t, f.store, name, damages(t, f)["payload"](name))
	}
	wantError(t, errors.Join(verify(t, a).Faults...), names...)
}

func TestChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var all []continuous.RestorePoint
	for i, m := range f.restorePoints[1:] {
		if m.Revision > f.restorePoints[i].Revision {
			all = append(all, m)
		}
	}
	changes := func(from, to replay.Target, want []continuous.RestorePoint) error {
		t.Helper()
		a := continuous.Backup{Store: f.store}
		chains, err := a.Chains(t.Context())
		must(t, err)
		var got []continuous.RestorePoint
		err = replay.Replayer{Backup: a}.Changes(t.Context(), chains, from, to, filepath.Join(t.TempDir(), "db"),
			func(c replay.Change) error {
				c.Time = c.Time.UTC()
				if c.Access == "" {
					got = append(got, c.RestorePoint)
				}
				return nil
			})
		if !slices.Equal(got, want) {
			t.Errorf("from %v to %v: got %v, want %v", from, to, got, want)
		}
		return err
	}
	must(t, changes(replay.Target{}, replay.Target{}, all))
	for i := range len(all) - 3 {
		from, to := replay.Target{Revision: all[i].Revision}, replay.Target{Time: all[i+3].Time}
		if i%2 == 0 {
			from, to = replay.Target{Time: all[i].Time}, replay.Target{Revision: all[i+3].Revision}
		}
		must(t, changes(from, to, all[i:i+4]))
	}

	name := continuous.SegmentName(f.Chain, 4)
	lost, err := continuous.Backup{Store: f.store}.SegmentHeader(t.Context(), f.Chain, 4)
	must(t, err)
	rest := slices.DeleteFunc(all, func(m continuous.RestorePoint) bool {
		return m.Index > lost.Segment.After && m.Index <= f.bases[1].Base.At.Index
	})
	for _, kind := range []string{"payload", "missing"} {
		damage(t, f.store, name, damages(t, f)[kind](name))
		wantError(t, changes(replay.Target{}, replay.Target{}, rest), name)
	}
}
