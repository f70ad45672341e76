package mvcc

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/keyspace"
	"troupe/storeactor/internal/schema"
)

// walkAll makes a report in pieces of a size.
func walkAll(t *testing.T, v func() *View, q keyspace.Query, most int) keyspace.Report {
	t.Helper()
	w := NewKeyspaceWalk(q)
	for range 1_000_000 {
		done, err := w.Piece(v(), most)
		if err != nil {
			t.Fatal(err)
		}
		if done {
			return w.sums.Finish()
		}
	}
	t.Fatal("the walk does not end")
	return keyspace.Report{}
}

// naiveUses adds up the records of the key bucket, all of which must be in the file.
func naiveUses(t *testing.T, r *rig, q keyspace.Query) map[string]keyspace.PrefixUse {
	t.Helper()
	uses := map[string]keyspace.PrefixUse{}
	rowOf := func(key []byte) string { return max(string(keyspace.PrefixOf(key, q.Depth)), string(q.Within)) }
	newest := map[string][]byte{}
	sizes := map[string]int64{}
	err := r.m.file.Scan(proto.BucketKey, nil, nil, func(key, record []byte) bool {
		name := schema.KeyOfRecord(record)
		if !bytes.HasPrefix(name, q.Within) {
			return true
		}
		use := uses[rowOf(name)]
		use.Revisions++
		use.Bytes += int64(len(key) + len(record))
		uses[rowOf(name)] = use
		newest[string(name)], sizes[string(name)] = bytes.Clone(key), int64(len(key)+len(record))
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, key := range newest {
		if _, tombstone, _ := schema.ParseVersionKey(key); !tombstone {
			use := uses[rowOf([]byte(name))]
			use.Keys++
			use.LiveBytes += sizes[name]
			uses[rowOf([]byte(name))] = use
		}
	}
	return uses
}

// TestKeyspace_IsWhatTheFileHolds: in pieces of any size, before and after the values are written, with deleted keys,
// compactions and prefixes inside each other, the report is what a scan of all records adds up to.
func TestKeyspace_IsWhatTheFileHolds(t *testing.T) {
	parts := []string{"a", "b", "a/", "/", "b/c/", "", "zz", "a/b/c/d", "\xff", "/x/y/"}
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 3))
		r := newRig(t)
		for range 300 {
			key := "k"
			for range random.IntN(4) {
				key += parts[random.IntN(len(parts))]
			}
			switch n := random.IntN(10); {
			case n < 7:
				r.put(key[random.IntN(2)%len(key):]+"!", strings.Repeat("v", random.IntN(300)))
			case n < 9:
				r.delete(key + "!")
			case random.IntN(8) == 0:
				r.checkpoint()
			}
		}
		if random.IntN(2) == 0 {
			if _, err := r.m.compact(r.m.revision - proto.Revision(random.Int64N(50))); err != nil {
				t.Fatal(err)
			}
			r.compactAll()
		}
		q := keyspace.Query{Depth: 1 + random.IntN(4), Top: 1000}
		if random.IntN(3) == 0 {
			q.Within = []byte(parts[random.IntN(len(parts))])
		}
		early := walkAll(t, r.view, q, 1+random.IntN(20))
		r.checkpoint()
		want := naiveUses(t, r, q)
		for _, report := range []keyspace.Report{early, walkAll(t, r.view, q, 1<<20)} {
			got := map[string]keyspace.PrefixUse{}
			for _, use := range report.Prefixes {
				got[string(use.Prefix)] = keyspace.PrefixUse{Keys: use.Keys, LiveBytes: use.LiveBytes, Revisions: use.Revisions,
					Bytes: use.Bytes}
			}
			same := func(a, b keyspace.PrefixUse) bool { return fmt.Sprint(a) == fmt.Sprint(b) }
			if len(got) != len(report.Prefixes) || !maps.EqualFunc(got, want, same) {
				t.Fatalf("seed %d, %+v:\n got %v\nwant %v", seed, q, got, want)
			}
		}
	}
}

func TestKeyspace_FlatSplitsKeysWithoutASlashByWords(t *testing.T) {
	r := newRig(t)
	for _, key := range []string{"blob", "key", "key1", "key22", "keys", "user:1:name", "user:1:age", "user:2:name",
		"_a-1", "ключ.1", "dir/job-1", "dir/job-2", "dir/job-3/deeper"} {
		r.put(key, "v")
	}
	for within, want := range map[string]map[string]int64{
		"":      {"blob": 1, "key": 3, "keys": 1, "user:": 3, "_a-": 1, "ключ.": 1},
		"user:": {"user:1:": 2, "user:2:": 1},
		"key":   {"key": 1, "key1": 1, "key22": 1, "keys": 1},
		"dir/":  {"dir/job-": 2},
	} {
		for _, piece := range []int{2, 100} {
			report, got := walkAll(t, r.view, keyspace.Query{Top: 50, Within: []byte(within), Flat: true}, piece),
				map[string]int64{}
			for _, use := range report.Prefixes {
				got[string(use.Prefix)] = use.Keys
			}
			if len(got) != len(report.Prefixes) || !maps.Equal(got, want) {
				t.Errorf("within %q, in pieces of %d: %v, want %v", within, piece, got, want)
			}
		}
	}
}

// TestKeyspace_IsBoundedAndLosesNothing: the largest rows are listed, the others summed up, long prefixes are cut.
func TestKeyspace_IsBoundedAndLosesNothing(t *testing.T) {
	r := newRig(t)
	for i := range 500 {
		r.put(fmt.Sprintf("p%03d/key", i), strings.Repeat("v", i))
	}
	long := strings.Repeat("x", 10*keyspace.PrefixBytesMax) + "/"
	r.put(long+"key", strings.Repeat("v", 1000))
	all := walkAll(t, r.view, keyspace.Query{Depth: 1, Top: 1000}, 7)
	few := walkAll(t, r.view, keyspace.Query{Depth: 1, Top: 3}, 7)
	if len(few.Prefixes) != 3 || few.OtherPrefixes != 498 || fmt.Sprint(few.Total) != fmt.Sprint(all.Total) {
		t.Fatalf("%d rows, %d others, total %+v and %+v", len(few.Prefixes), few.OtherPrefixes, few.Total, all.Total)
	}
	sum := few.Others
	for _, use := range few.Prefixes {
		sum.Keys += use.Keys
		sum.Bytes += use.Bytes
	}
	if sum.Bytes != few.Total.Bytes || sum.Keys != 501 {
		t.Errorf("rows and others are %+v, total %+v", sum, few.Total)
	}
	if p := few.Prefixes[0]; !p.Cut || len(p.Prefix) != keyspace.PrefixBytesMax {
		t.Errorf("the first row is %.20q of %d bytes, cut: %v", p.Prefix, len(p.Prefix), p.Cut)
	}
	if string(few.Prefixes[1].Prefix) != "p499/" || string(few.Prefixes[2].Prefix) != "p498/" {
		t.Errorf("rows 2 and 3 are %q and %q", few.Prefixes[1].Prefix, few.Prefixes[2].Prefix)
	}
	largest := slices.MaxFunc(all.Prefixes, func(a, b keyspace.PrefixUse) int { return cmp.Compare(a.Bytes, b.Bytes) })
	if !bytes.Equal(largest.Prefix, all.Prefixes[0].Prefix) {
		t.Error("the rows are not sorted")
	}
}

// TestKeyspace_OneKeyWithALongPastIsWalkedInPiecesToo: a piece ends inside a key.
func TestKeyspace_OneKeyWithALongPastIsWalkedInPiecesToo(t *testing.T) {
	r := newRig(t)
	for i := range 200 {
		r.put("k", fmt.Sprint(i))
		if i%10 == 9 {
			r.delete("k")
		}
	}
	pieces := 0
	report := walkAll(t, func() *View { pieces++; return r.view() }, keyspace.Query{Depth: 1, Top: 1}, 5)
	if use := report.Total; use.Revisions != 220 || use.Keys != 0 || pieces < 40 {
		t.Errorf("%+v in %d pieces", use, pieces)
	}
}

func TestKeyspace_OpensOneLevelBelowAPrefix(t *testing.T) {
	r := newRig(t)
	deep := strings.Repeat("x/", keyspace.DepthMax+2)
	for _, key := range []string{"/a/b/c/k1", "/a/b/d/e/k2", "/a/bb/c/k3", "user:1", deep + "y/k"} {
		r.put(key, "v")
	}
	rows := func(q keyspace.Query) string {
		var names []string
		for _, use := range walkAll(t, r.view, q, 2).Prefixes {
			names = append(names, string(use.Prefix))
		}
		slices.Sort(names)
		return strings.Join(names, " ")
	}
	for within, want := range map[string]string{
		"": " /a/b/ /a/bb/ x/x/", "/": "/a/", "/a/b/": "/a/b/c/ /a/b/d/", "/a/b": "/a/b/c/ /a/b/d/ /a/bb/c/",
		"/a/b/c/": "/a/b/c/", "/a/b/c/k": "/a/b/c/k", "us": "us", deep: deep + "y/",
	} {
		q := keyspace.Query{Within: []byte(within), Top: 9}
		if q.Depth = q.DepthBelow(); rows(q) != want {
			t.Errorf("below %q: %q, want %q", within, rows(q), want)
		}
	}
	if got := rows(keyspace.Query{Within: []byte("/a/b/c/"), Depth: 2, Top: 9}); got != "/a/b/c/" {
		t.Errorf("at a depth above the prefix: %q", got)
	}
	if k := walkAll(t, r.view, keyspace.Query{Within: []byte("/a/"), Flat: true}, 1); k.SkippedKeys != 3 {
		t.Errorf("flat skipped %d keys", k.SkippedKeys)
	}
}

func TestKeyspace_ListsTheLargestAndTheMostRewrittenKeys(t *testing.T) {
	r := newRig(t)
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(40) {
		r.put(fmt.Sprintf("k/%d", i), strings.Repeat("v", 1000*i))
	}
	long := strings.Repeat("x", 2*keyspace.PrefixBytesMax)
	r.put(long, strings.Repeat("v", 50_000))
	for range 30 {
		r.put("k/1", "v")
	}
	r.delete("k/38")
	summary := func(keys []keyspace.PrefixUse) (s string) {
		for _, k := range keys {
			s += fmt.Sprintf("%.4s:%d:%d ", k.Prefix, k.Keys, k.Revisions)
		}
		return s
	}
	for _, piece := range []int{3, 1000} {
		k := walkAll(t, r.view, keyspace.Query{Depth: 1, Top: 3}, piece)
		if got := summary(k.LargestKeys) + "| " + summary(k.RewrittenKeys); got !=
			"xxxx:1:1 k/39:1:1 k/38:0:2 | k/1:1:31 k/38:0:2 " {
			t.Errorf("in pieces of %d: %s", piece, got)
		}
		if first := k.LargestKeys[0]; !first.Cut || len(first.Prefix) != keyspace.PrefixBytesMax {
			t.Errorf("a long key has %d bytes, cut: %t", len(first.Prefix), first.Cut)
		}
	}
	if k := walkAll(t, r.view, keyspace.Query{Depth: 1, Top: 1000}, 9); len(k.LargestKeys) != keyspace.KeysMax {
		t.Errorf("%d keys are listed", len(k.LargestKeys))
	}
}
