// Package keyspace adds up what the keys of each prefix take, and compares requests with the quotas of prefixes. It
// reads nothing itself: package mvcc walks the index for it.
package keyspace

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"unicode"
	"unicode/utf8"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// Limits of what is told about the space.
const (
	// DepthMax and TopMax bound a report on the keys: more rows are a list that nobody reads, and each
	// level of depth may hold one prefix of the length of a key.
	DepthMax = 16
	TopMax   = 1000
	// PrefixBytesMax cuts the prefixes in a report: keys may be as long as requests.
	PrefixBytesMax = 256
	// KeysMax is the length of a report's two lists of single keys.
	KeysMax = 10
)

// Query asks which prefixes take the space.
type Query struct {
	// Depth is how many parts of a key, each ended by '/', make its prefix: 1 to DepthMax. A '/' that a key begins
	// with ends no part, so that with 2 /registry/pods/default/web belongs to /registry/pods/. A key with fewer parts
	// belongs to the prefix through its last '/', and one without any to the empty prefix. No prefix is shorter than
	// Within. DepthBelow is permitted even if it is above DepthMax.
	Depth int
	// Top is how many prefixes are listed, 1 to TopMax; the others are summed up.
	Top int
	// Within leaves out the keys that do not begin so.
	Within []byte
	// Flat also leaves out the keys that have a '/' after Within. The prefix of the others is Within and their next word,
	// whatever the Depth: user:17 belongs to user:, and key17 to key.
	Flat bool
}

// DepthBelow returns the Depth that opens one level below Within. Unless Within ends with '/', its last part is
// completed first: /registry/pods opens /registry/pods/default/, and the empty prefix /registry/pods/.
func (q Query) DepthBelow() int {
	parts := bytes.Count(bytes.TrimPrefix(q.Within, []byte("/")), []byte("/"))
	if bytes.HasSuffix(q.Within, []byte("/")) {
		return parts + 1
	}
	return parts + 2
}

// PrefixUse is what the keys of one prefix take. Bytes are those of the records in the file, keys and values; what
// pages add is in no prefix.
type PrefixUse struct {
	// Prefix is the prefix, at most PrefixBytesMax of it; Cut says that it is longer.
	Prefix []byte
	Cut    bool
	// Keys is how many keys exist, LiveBytes what their present values take.
	Keys, LiveBytes int64
	// Revisions is how many values and deletions are stored, the present values among them, and Bytes what all of them
	// take. What Bytes exceeds LiveBytes by is what a compaction can free.
	Revisions, Bytes int64
}

func (u *PrefixUse) add(v *PrefixUse) {
	u.Keys += v.Keys
	u.LiveBytes += v.LiveBytes
	u.Revisions += v.Revisions
	u.Bytes += v.Bytes
}

// detached returns u with a copy of its prefix, cut to PrefixBytesMax.
func (u PrefixUse) detached() PrefixUse {
	u.Cut = len(u.Prefix) > PrefixBytesMax
	u.Prefix = bytes.Clone(u.Prefix[:min(len(u.Prefix), PrefixBytesMax)])
	return u
}

// Report answers a Query. It is made in pieces beside all other work, each at the state published then, so that it is
// exact for a prefix that nobody wrote to meanwhile.
type Report struct {
	// Prefixes are those that take the most, by Bytes.
	Prefixes []PrefixUse
	// Others sums up the other prefixes, of which there are OtherPrefixes; Total is everything.
	Others        PrefixUse
	OtherPrefixes int64
	Total         PrefixUse
	// LargestKeys are the single keys with the most Bytes, and RewrittenKeys those with the most Revisions, at least two.
	// Prefix is the key. Each list has at most KeysMax or Top of them.
	LargestKeys, RewrittenKeys []PrefixUse
	// SkippedKeys is how many keys Query.Flat left out, deleted ones with history among them.
	SkippedKeys int64
	// Quotas are the prefix quotas that cover keys of the report, at the end.
	Quotas []PrefixQuotaUse
	// From and Through are the revisions at the beginning and at the end, Compacted the compact revision and Sizes the
	// sizes of the file at the end.
	From, Through, Compacted proto.Revision
	Sizes                    dbfile.FileSizes
}

// PrefixOf gives the prefix that a key belongs to at a depth.
func PrefixOf(key []byte, depth int) []byte {
	end := 0
	for depth > 0 {
		i := bytes.IndexByte(key[end:], '/')
		if i < 0 {
			break
		}
		if end += i + 1; end > 1 {
			depth--
		}
	}
	return key[:end]
}

// wordPrefixOf returns a key through the word that follows its first bytes. A word ends with an ASCII character that is
// no letter or digit, or before a digit that follows a letter.
func wordPrefixOf(key []byte, first int) []byte {
	// Words nest without limit (a, aa, aaa), so their length must bound the open prefixes.
	key = key[:min(len(key), PrefixBytesMax+1)]
	for i := first + 1; i < len(key); i++ {
		switch c := rune(key[i]); {
		case c >= utf8.RuneSelf, unicode.IsLetter(c):
		case !unicode.IsDigit(c):
			return key[:i+1]
		case unicode.IsLetter(rune(key[i-1])):
			return key[:i]
		}
	}
	return key
}

// Sums adds up prefixes whose keys come in order, and keeps those that take the most. It is pure. Its memory is
// bounded by depth and top, whatever the keys: one is open only while keys of it may follow, and each open one begins
// with the one before.
type Sums struct {
	depth, top int
	// flat is Query.Flat, and within the length of its Within.
	flat   bool
	within int
	open   []PrefixUse
	keys   keyRanking
	report Report
}

// NewSums begins a report, with the query's numbers brought within their limits.
func NewSums(q Query) Sums {
	top := min(max(q.Top, 1), TopMax)
	return Sums{flat: q.Flat, within: len(q.Within), top: top,
		depth: min(max(q.Depth, 1), max(DepthMax, q.DepthBelow())), keys: keyRanking{top: min(top, KeysMax)}}
}

// Add counts a version of the key that was begun last.
func (s *Sums) Add(use *PrefixUse) {
	s.open[len(s.open)-1].add(use)
	s.keys.current.add(use)
}

// BeginKey goes on to a key, and returns false if the query leaves it out. A key may be begun again until another is.
func (s *Sums) BeginKey(key []byte) bool {
	if s.flat && bytes.IndexByte(key[s.within:], '/') >= 0 {
		s.report.SkippedKeys++
		return false
	}
	s.keys.begin(key)
	prefix := key[:max(len(PrefixOf(key, s.depth)), s.within)]
	if s.flat {
		prefix = wordPrefixOf(key, s.within)
	}
	for n := len(s.open); n > 0 && !bytes.HasPrefix(prefix, s.open[n-1].Prefix); n-- {
		s.close()
	}
	n := len(s.open)
	if n == 0 || len(s.open[n-1].Prefix) < len(prefix) {
		s.open = append(s.open, PrefixUse{Prefix: bytes.Clone(prefix)})
	}
	return true
}

// close ends the innermost open prefix.
func (s *Sums) close() {
	n := len(s.open) - 1
	use := s.open[n]
	s.open[n] = PrefixUse{}
	s.open = s.open[:n]
	s.report.Total.add(&use)
	if len(use.Prefix) > PrefixBytesMax {
		use = use.detached()
	}
	list := s.report.Prefixes
	s.report.Prefixes = slices.Insert(list, rankOf(&use, list, compareUse), use)
	if len(s.report.Prefixes) > s.top {
		least := s.report.Prefixes[s.top]
		s.report.Prefixes = s.report.Prefixes[:s.top]
		s.report.Others.add(&least)
		s.report.OtherPrefixes++
	}
}

// Finish gives the report.
func (s *Sums) Finish() Report {
	for len(s.open) > 0 {
		s.close()
	}
	s.keys.rankCurrent()
	s.report.LargestKeys, s.report.RewrittenKeys = s.keys.largest, s.keys.rewritten
	return s.report
}

// compareUse orders by bytes; equal ones so that the first in the order of keys is the larger.
func compareUse(a, b *PrefixUse) int {
	return cmp.Or(cmp.Compare(a.Bytes, b.Bytes), cmp.Compare(a.LiveBytes, b.LiveBytes), bytes.Compare(b.Prefix, a.Prefix))
}

// rankOf returns where use belongs in a list that has the highest first.
func rankOf(use *PrefixUse, list []PrefixUse, compare func(a, b *PrefixUse) int) int {
	return sort.Search(len(list), func(i int) bool { return compare(use, &list[i]) > 0 })
}
