//go:build slow

package troupectl

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

var authorHistories = flag.Int("revert.histories", historiesPerMember, "the number of histories for revert --by")

// historiesPerMember keeps the archive short, because each revert replays it.
const historiesPerMember = 25

// authorRig is a member with an archive and three users. troupectl acts as root.
type authorRig struct {
	revertRig
	backup string
	users  map[string]*clientv3.Client
}

var authors = []string{"alice", "bob", "root"}

func newAuthorRig(t *testing.T) authorRig {
	harness.TroupeOnly(t, "etcd has no archive")
	a := authorRig{backup: t.TempDir(), users: map[string]*clientv3.Client{}}
	a.revertRig = newRevertRig(t, harness.Troupe, "--backup-url", a.backup, "--backup-flush-interval=20ms")
	a.ok(t, "backup", "base")
	return a
}

func (a *authorRig) enableAuth() {
	for _, name := range authors {
		a.ok(a.t, "user", "add", name+":secret")
		a.ok(a.t, "user", "grant-role", name, "root")
	}
	a.ok(a.t, "auth", "enable")
	for _, name := range authors {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{a.server.URL}, Username: name, Password: "secret"})
		must(a.t, err)
		a.t.Cleanup(func() { _ = client.Close() })
		a.users[name] = client
	}
	a.client = a.users["root"]
	a.tool = a.with("ETCDCTL_USER=root:secret", "TROUPE_BACKUP_URL="+a.backup)
}

func (a authorRig) as(user string) revertRig {
	r := a.revertRig
	if user != "" {
		r.client = a.users[user]
	}
	return r
}

// authorModel is one history, under a prefix of its own. It knows the authors from its own requests alone.
type authorModel struct {
	prefix string
	keys   map[string]keyState
	// ended has the leases that are revoked or expired.
	ended   map[clientv3.LeaseID]bool
	changes []authoredChange
	moments []modelMoment
}

// authoredChange has, in with, another key that the same transaction has changed.
type authoredChange struct{ key, user, with string }

// modelMoment is the state after some changes.
type modelMoment struct {
	revision int64
	changes  int
	keys     map[string]keyState
}

func (m *authorModel) set(user, key string, state keyState) {
	m.keys[key] = state
	m.changes = append(m.changes, authoredChange{key: key, user: user})
}

func (m *authorModel) remove(user string, selected func(string, keyState) bool) {
	for key, state := range m.keys {
		if selected(key, state) {
			delete(m.keys, key)
			m.changes = append(m.changes, authoredChange{key: key, user: user})
		}
	}
}

func (m *authorModel) endLease(user string, lease clientv3.LeaseID) {
	m.ended[lease] = true
	m.remove(user, func(_ string, state keyState) bool { return state.lease == lease })
}

// act makes one random request of a user, on the cluster and in the model.
func (m *authorModel) act(r revertRig, user string, random *rand.Rand) {
	first := random.IntN(7)
	key := fmt.Sprint(m.prefix, first)
	other := fmt.Sprint(m.prefix, first+1+random.IntN(2))
	state := keyState{value: fmt.Sprint(random.IntN(5))}
	switch kind := random.IntN(10); {
	case kind == 0:
		m.deleteRange(r, user, key, other, random.IntN(2) == 0)
	case kind <= 2: // a transaction that moves a key, or else creates it
		_, err := r.client.Txn(r.t.Context()).If(clientv3.Compare(clientv3.Version(key), ">", 0)).
			Then(clientv3.OpDelete(key), clientv3.OpPut(other, state.value)).Else(clientv3.OpPut(key, state.value)).Commit()
		must(r.t, err)
		if _, exists := m.keys[key]; exists {
			m.remove(user, func(k string, _ keyState) bool { return k == key })
			m.changes[len(m.changes)-1].with = other
			key = other
		}
		m.set(user, key, state)
	case kind <= 4 && m.keys[key].lease != 0:
		r.revoke(m.keys[key].lease)
		if user == "root" {
			user = "" // as an expiry under etcd looks
		}
		m.endLease(user, m.keys[key].lease)
	default:
		if kind <= 6 {
			state.lease = r.grant()
		}
		r.put(key, state.value, clientv3.WithLease(state.lease))
		m.set(user, key, state)
	}
	m.moments = append(m.moments, modelMoment{r.write(), len(m.changes), maps.Clone(m.keys)})
}

// deleteRange deletes at most two keys. Only a transaction ties them together.
func (m *authorModel) deleteRange(r revertRig, user, key, end string, inTransaction bool) {
	before := len(m.changes)
	m.remove(user, func(k string, _ keyState) bool { return key <= k && k < end })
	if !inTransaction {
		_, err := r.client.Delete(r.t.Context(), key, clientv3.WithRange(end))
		must(r.t, err)
		return
	}
	r.write(clientv3.OpDelete(key, clientv3.WithRange(end)))
	if deleted := m.changes[before:]; len(deleted) == 2 {
		deleted[0].with = deleted[1].key
	}
}

// expect returns the keys after a revert with --include-leased, and those that it lists as others'.
func (m *authorModel) expect(user string, target modelMoment) (want map[string]keyState, others []string) {
	changes := m.changes[target.changes:]
	mayGoBack := map[string]bool{} // a key of another history may not
	var differing []string
	for i := range 9 {
		key := fmt.Sprint(m.prefix, i)
		old, existed := target.keys[key]
		now := m.keys[key]
		leaseReplaced := existed && old.value == now.value && now.lease != 0 && m.ended[old.lease]
		foreign := slices.ContainsFunc(changes, func(c authoredChange) bool { return c.key == key && c.user != user })
		switch {
		case old == now || leaseReplaced:
			mayGoBack[key] = !foreign
		case foreign:
			others = append(others, key)
		default:
			mayGoBack[key] = !m.ended[old.lease]
			differing = append(differing, key)
		}
	}
	for range changes { // a key that stays holds back its transactions, and their keys hold back further ones
		for _, c := range changes {
			if c.user == user && c.with != "" && mayGoBack[c.key] != mayGoBack[c.with] {
				delete(mayGoBack, c.key)
				delete(mayGoBack, c.with)
			}
		}
	}
	want = maps.Clone(m.keys)
	for _, key := range differing {
		if old, existed := target.keys[key]; mayGoBack[key] && existed {
			want[key] = old
		} else if mayGoBack[key] {
			delete(want, key)
		}
	}
	return want, others
}

// writeHistories interleaves the histories. Each begins without authentication, and has an expiry in its middle.
func (a *authorRig) writeHistories(random *rand.Rand) (models []*authorModel) {
	for i := range historiesPerMember {
		models = append(models, &authorModel{prefix: fmt.Sprint("/", i, "/"), keys: map[string]keyState{},
			ended: map[clientv3.LeaseID]bool{}})
	}
	act := func(users ...string) {
		for range 5 * len(models) {
			user := users[random.IntN(len(users))]
			models[random.IntN(len(models))].act(a.as(user), user, random)
		}
	}
	for _, m := range models {
		m.act(a.as(""), "", random)
	}
	act("")
	a.enableAuth()
	act(authors...)
	a.expireKeys(models, random)
	act(authors...)
	act(authors...)
	return models
}

// expireKeys lets a user put a key of each history on a lease, which then expires.
func (a authorRig) expireKeys(models []*authorModel, random *rand.Rand) {
	var lease *clientv3.LeaseGrantResponse
	user := authors[random.IntN(len(authors))]
	var keys []string
	for _, m := range models {
		keys = append(keys, fmt.Sprint(m.prefix, random.IntN(8)))
	}
	// On a busy machine, the lease may expire before the write.
	harness.Eventually(a.t, waitTimeout, "keys on a short lease", func() (err error) {
		lease, err = a.client.Grant(a.t.Context(), 2)
		must(a.t, err)
		var puts []clientv3.Op
		for _, key := range keys {
			puts = append(puts, clientv3.OpPut(key, "brief", clientv3.WithLease(lease.ID)))
		}
		_, err = a.users[user].Txn(a.t.Context()).Then(puts...).Commit()
		return err
	})
	for i, m := range models {
		m.set(user, keys[i], keyState{"brief", lease.ID})
		m.changes[len(m.changes)-1].with = keys[(i+1)%len(keys)]
		m.endLease("", lease.ID)
	}
	harness.Eventually(a.t, waitTimeout, "the expiry", func() error {
		if _, exists := a.state(keys[0], 0)[keys[0]]; exists {
			return errors.New("its keys exist")
		}
		return nil
	})
}

func (report revertReport) keysWith(action string) (keys []string) {
	for _, k := range report.Keys {
		if k.Action == action {
			keys = append(keys, string(k.Key))
		}
	}
	return keys
}

func TestRevertBy_AgreesWithAModel(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	var written, left, tied atomic.Int64
	t.Cleanup(func() {
		t.Logf("-revert.seed %d: %d keys were reverted, %d left to others, and %d kept with their transactions",
			*revertSeed, written.Load(), left.Load(), tied.Load())
		// About one history in ten has a key that is tied.
		if written.Load() == 0 || left.Load() == 0 || tied.Load() == 0 && *authorHistories >= 200 {
			t.Error("the histories lack one of the three cases")
		}
	})
	for round := range *authorHistories / historiesPerMember {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(*revertSeed, uint64(round)))
			a := newAuthorRig(t)
			for _, m := range a.writeHistories(random) {
				user := authors[random.IntN(len(authors))]
				if last := m.changes[len(m.changes)-1].user; last != "" && random.IntN(2) == 0 {
					user = last
				}
				target := m.moments[random.IntN(len(m.moments))]
				want, others := m.expect(user, target)
				a.expect(m.prefix, m.keys)
				report := a.revert(m.prefix, "--prefix", toRevision(target.revision), "--by", user, "--include-leased")
				a.expect(m.prefix, want)
				equal(t, fmt.Sprint(report.keysWith("others")), fmt.Sprint(others))
				written.Add(int64(report.Written))
				left.Add(int64(len(others)))
				tied.Add(int64(len(report.keysWith("tied"))))
			}
		})
	}
}

func TestRevertBy_UndoesAMirrorWithoutItsCheckpoint(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	a := newAuthorRig(t)
	a.enableAuth()
	a.put("/wrong/k", "bad")
	target := a.put("/app/k", "good")
	before := a.state("/app/", 0)
	a.ok(t, "make-mirror", "--once", "--prefix=/wrong/", "--dest-prefix=/app/", "--dest-user=alice:secret", a.server.URL)
	equal(t, a.revert("/app/", "--prefix", toRevision(target), "--by=alice").Written, 1)
	a.expect("/app/", before)
}

func TestRevertBy_TrustsOnlyWhatTheBackupHas(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	a := newAuthorRig(t)
	a.fails(t, "only that records who", "revert", "k", toRevision(1), "--by=alice")
	a.enableAuth()
	a.fails(t, "--by is empty", "revert", "k", toRevision(1), "--by=")
	alice := a.as("alice")
	deploy := func() (target int64) {
		target = a.write(clientv3.OpPut("/k/early", "good"), clientv3.OpPut("/k/late", "good"), clientv3.OpPut("/k/gone", ""))
		alice.put("/k/early", "bad")
		alice.write(clientv3.OpPut("/k/late", "bad"), clientv3.OpDelete("/k/gone"))
		return target
	}
	target := deploy()
	args := []string{"/k/", "--prefix", toRevision(target), "--by=alice"}

	// The undo is not alice's, and must work all the same.
	before := a.state("/k/", 0)
	report := a.revert(args...)
	equal(t, report.Written, 3)
	a.paste(report.Undo)
	a.expect("/k/", before)

	target = deploy()
	a.revert("/k/", "--prefix", toRevision(target), "--by=alice", "--dry-run") // it waits for the archive
	stale := filepath.Join(t.TempDir(), "copy")
	a.server.Freeze(t)
	must(t, os.CopyFS(stale, os.DirFS(a.backup)))
	a.server.Thaw()
	a.as("bob").put("/k/late", "bob's")
	last := alice.put("/k/late", "bad")
	args = []string{"/k/", "--prefix", toRevision(target), "--by=alice", "--dry-run", "--url", stale,
		"--command-timeout=10s"} // for which it waits in vain
	report = a.revert(args...)
	equal(t, fmt.Sprint(report.keysWith("unknown"), report.keysWith("overwrite")), "[/k/late] [/k/early]")
	a.ok(t, "compact", fmt.Sprint(last))
	report = a.revert(args...)
	equal(t, fmt.Sprint(report.keysWith("unknown"), report.keysWith("overwrite")), "[/k/gone /k/late] [/k/early]")

	a.fails(t, "no continuous backup", "revert", "/k/", toRevision(last), "--by=alice", "--url", t.TempDir())
}

func TestRevertBy_KeepsOrUndoesATransactionWhole(t *testing.T) {
	t.Parallel()
	a := newAuthorRig(t)
	a.enableAuth()
	alice := a.as("alice")
	target := a.write(clientv3.OpPut("/k/a", "100"), clientv3.OpPut("/k/b", "100"), clientv3.OpPut("/k/todo", "job"))
	alice.write(clientv3.OpPut("/k/a", "90"), clientv3.OpPut("/k/b", "110"))
	a.as("bob").put("/k/b", "115")
	alice.write(clientv3.OpDelete("/k/todo"), clientv3.OpPut("/k/running", "job"))
	a.as("bob").write(clientv3.OpDelete("/k/running"))
	alice.write(clientv3.OpPut("/k/item", "new"), clientv3.OpPut("/index", "item"))
	before := a.state("/k/", 0)

	report := a.revert("/k/", "--prefix", toRevision(target), "--by=alice")
	equal(t, fmt.Sprint(report.keysWith("tied"), report.keysWith("partial")), "[/k/a /k/todo] [/k/item]")
	a.expect("/k/", before)
	a.fails(t, "no such user", "revert", "/", "--prefix", toRevision(target), "--by=alise", "--yes")
	report = a.revert("/", "--prefix", toRevision(target), "--by=alice")
	equal(t, fmt.Sprint(report.keysWith("delete"), report.Written), "[/index /k/item] 2")

	// A revert that was interrupted within a transaction can be continued.
	target = a.write()
	planned := alice.write(clientv3.OpPut("/k/x", "new"), clientv3.OpPut("/k/y", "new"))
	a.write(clientv3.OpDelete("/k/x"))
	report = a.revert("/", "--prefix", toRevision(target), "--by=alice", fmt.Sprint("--keep-after=", planned))
	equal(t, fmt.Sprint(report.keysWith("delete")), "[/k/y]")
}
