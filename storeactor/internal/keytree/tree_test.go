package keytree

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// number is a reference. Multiples of three are deleted.
type number int

func (n number) Deleted() bool { return n%3 == 0 }

type value struct {
	data string
	ref  number
}

// modelled is a tree and the map that it must equal.
type modelled struct {
	tree *Tree[number]
	want map[string]value
}

func (m modelled) copy() modelled { return modelled{m.tree.Copy(), maps.Clone(m.want)} }

func (m modelled) set(key string, v value) {
	m.tree.Set([]byte(key), []byte(v.data), v.ref)
	m.want[key] = v
}

func (m modelled) delete(key string) {
	m.tree.Delete([]byte(key))
	delete(m.want, key)
}

// check compares a full walk, and Get, Rank and a short walk at each probe.
func (m modelled) check(t *testing.T, probes ...string) {
	t.Helper()
	keys := slices.Sorted(maps.Keys(m.want))
	live := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return countDeleted(m.want[key].ref) == 1 })
	if checkNode(t, m.tree.root); m.tree.Len() != len(keys) || m.tree.Live() != len(live) {
		t.Fatalf("%d keys and %d live, want %d and %d", m.tree.Len(), m.tree.Live(), len(keys), len(live))
	}
	m.checkWalk(t, "", keys)
	for _, probe := range probes {
		rank, want := slices.BinarySearch(keys, probe)
		if data, ref, found := m.tree.Get([]byte(probe)); found != want || (value{string(data), ref}) != m.want[probe] {
			t.Fatalf("Get(%q) = %q, %d, %t; want %v, %t", probe, data, ref, found, m.want[probe], want)
		}
		if want, _ := slices.BinarySearch(live, probe); m.tree.Rank([]byte(probe)) != want {
			t.Fatalf("Rank(%q) = %d, want %d", probe, m.tree.Rank([]byte(probe)), want)
		}
		m.checkWalk(t, probe, keys[rank:min(rank+2*leafKeysMax, len(keys))])
	}
}

func (m modelled) checkWalk(t *testing.T, from string, keys []string) {
	t.Helper()
	m.tree.Ascend([]byte(from), func(key, data []byte, ref number) bool {
		if len(keys) == 0 || string(key) != keys[0] || (value{string(data), ref}) != m.want[keys[0]] {
			t.Fatalf("from %q: got %q = %q, %d; want %q", from, key, data, ref, keys[:min(1, len(keys))])
		}
		keys = keys[1:]
		return len(keys) > 0
	})
	if len(keys) > 0 {
		t.Fatalf("from %q: the walk ends before %q", from, keys[0])
	}
}

// checkNode checks the counts and sizes, and that each shared prefix is the longest possible, which seek relies on.
func checkNode(t *testing.T, n *node[number]) {
	keys := 0
	for _, child := range n.children {
		if checkNode(t, child); child.keys == 0 {
			t.Fatal("an empty node")
		}
		keys += child.keys
	}
	var last []byte
	for offset := 0; offset < len(n.records); keys++ {
		var r record
		r, offset = decode(n.records, offset)
		key := slices.Concat(last[:r.shared], r.suffix)
		if commonPrefix(last, key) != r.shared || keys > 0 && bytes.Compare(last, key) >= 0 {
			t.Fatalf("%q shares %d bytes with %q", key, r.shared, last)
		}
		last = key
	}
	if keys != n.keys || len(n.children) > childrenMax || n.leaf() && keys > leafKeysMax {
		t.Fatalf("a node of %d children counts %d keys and has %d", len(n.children), n.keys, keys)
	}
}

// randomKey draws from a small alphabet, so that keys are often prefixes of each other. A few are very long.
func randomKey(random *rand.Rand) string {
	var key strings.Builder
	for range random.IntN(9) {
		if random.IntN(100) == 0 {
			key.WriteString(strings.Repeat("long", 1<<(5*random.IntN(3))))
		}
		key.WriteString([]string{"\x00", "a", "/registry/", "\xff"}[random.IntN(4)])
	}
	return key.String()
}

// The tree grows to three levels and shrinks to nothing, twice. Copies made on the way, some of them changed, keep
// their own contents.
func TestTree_EqualsAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := modelled{New[number](), map[string]value{}}
	var copies []modelled
	step := func(i int) {
		if i%500 == 0 {
			copies = append(copies, m.copy())
			copies[random.IntN(len(copies))].set(randomKey(random), value{"copy", number(i)})
		} else if random.IntN(20) == 0 {
			m.tree.Copy()
		}
	}
	for range 2 {
		for i := range 8000 {
			if step(i); random.IntN(5) == 0 {
				m.delete(randomKey(random))
				continue
			}
			data := strings.Repeat("d", random.IntN(4)*random.IntN(30))
			m.set(randomKey(random), value{data, number(random.IntN(2) * i)})
		}
		if m.tree.root.children[0].leaf() {
			t.Fatal("the tree has only two levels")
		}
		keys := slices.Sorted(maps.Keys(m.want))
		half := keys[len(keys)/2:]
		random.Shuffle(len(half), func(i, j int) { half[i], half[j] = half[j], half[i] })
		for i, key := range keys {
			step(i)
			m.delete(key)
		}
	}
	for _, c := range append(copies, m) {
		probes := make([]string, 40)
		for i := range probes {
			probes[i] = randomKey(random)
		}
		c.check(t, probes...)
	}
}

func countLeaves(n *node[number]) (leaves int) {
	for _, child := range n.children {
		leaves += countLeaves(child)
	}
	return max(leaves, 1)
}

func TestTree_ScatteredDeletionsJoinLeaves(t *testing.T) {
	const keys, every = 20_000, 50
	m := modelled{New[number](), map[string]value{}}
	for i := range keys {
		m.set(fmt.Sprintf("%06d", i), value{})
	}
	for i := range keys {
		if n := i * 7919 % keys; n%every != 0 {
			m.delete(fmt.Sprintf("%06d", n))
		}
	}
	m.check(t)
	if leaves := countLeaves(m.tree.root); leaves > keys/every/(leafKeysMax/6) {
		t.Errorf("%d leaves for %d keys", leaves, m.tree.Len())
	}
}

// A write next to a very long key must not keep copying it.
func TestTree_LongKeysGetLeavesOfTheirOwn(t *testing.T) {
	m := modelled{New[number](), map[string]value{}}
	for i := range 100 {
		m.set(fmt.Sprintf("%03d%s", i*37%100, strings.Repeat("k", leafBytesMax)), value{})
	}
	m.check(t)
	if leaves := countLeaves(m.tree.root); leaves != 100 {
		t.Errorf("%d leaves for 100 keys", leaves)
	}
}

// The sizes include those at which a leaf or a branch is left with one child.
func TestBuilder_MakesATreeThatCanBeChanged(t *testing.T) {
	const leaf, branch = leafKeysMax * 3 / 4, childrenMax * 3 / 4
	random := rand.New(rand.NewPCG(3, 4))
	for _, size := range []int{0, 1, leaf, leaf + 1, leaf * branch, leaf*branch + 1, 3000} {
		want := map[string]value{}
		for i := range size {
			key := fmt.Sprintf("%04d", i)
			if size == 3000 {
				key = randomKey(random)
			}
			want[key] = value{strings.Repeat("d", i%5), number(i % 4)}
		}
		keys := slices.Sorted(maps.Keys(want))
		var b Builder[number]
		for _, key := range keys {
			b.Add([]byte(key), []byte(want[key].data), want[key].ref)
		}
		m := modelled{b.Tree(), want}
		m.check(t, keys...)
		for i, key := range slices.Backward(keys) {
			if m.delete(key); i%3 == 0 {
				m.set(key+"+", value{"new", number(i)})
			}
		}
		m.check(t, keys...)
	}
}
