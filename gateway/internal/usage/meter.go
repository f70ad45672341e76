package usage

import (
	"bytes"
	"hash/maphash"
	"strings"
	"sync"
	"time"
)

// noPrefix is the name under which keys without a slash are counted. It cannot collide with a real prefix, because
// those end with a slash.
var noPrefix = []byte("(no prefix)")

// Meter counts the load of one member. It is safe for concurrent use.
type Meter struct {
	began time.Duration
	// seed is random and secret, so that a client cannot choose names that hash to the same bucket.
	seed    maphash.Seed
	clients table
	// prefixes counts keys by their first two path segments, and roots by their first segment. Both are needed: a flood of
	// calls on /jobs/ID/state is spread over many prefixes, but shows up under the root /jobs/.
	prefixes, roots table
}

// NewMeter returns a Meter. All times that are passed to it and to its methods must come from the same monotonic clock.
func NewMeter(now time.Duration) *Meter { return &Meter{began: now, seed: maphash.MakeSeed()} }

// Connection has the counts of one client connection, and is stored in that connection's state. The zero value is ready
// for use.
type Connection struct {
	mu        sync.Mutex
	client    string
	tally     tally
	agent     string
	agentOnce sync.Once
}

// NoteAgent stores the user agent of the connection's first call. read is called only once, so later calls do not pay
// for reading their metadata.
func (c *Connection) NoteAgent(read func() string) {
	c.agentOnce.Do(func() {
		agent := read()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.agent = strings.Clone(agent[:min(len(agent), nameBytesMax)])
	})
}

// Client returns the client of the connection's latest call. It is empty if there was none, or c is nil.
func (c *Connection) Client() string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.client
}

// Weight returns the weight of the connection's recent calls.
func (c *Connection) Weight(now time.Duration) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.advance(now)
	return new(c.tally.counts()).weight()
}

// Record counts a call. on is the call's connection, and may be nil. key is empty for a call without a key.
func (m *Meter) Record(now time.Duration, client string, on *Connection, key []byte, c *Counts) {
	var text [nameBytesMax]byte
	who := name{maphash.String(m.seed, client), text[:copy(text[:], client)]}
	var where name
	if len(key) > 0 {
		root, prefix := prefixesOf(key)
		where = name{maphash.Bytes(m.seed, root), root}
		m.roots.record(now, where, c, who)
		if len(prefix) > len(root) {
			where = name{maphash.Bytes(m.seed, prefix), prefix}
			m.prefixes.record(now, where, c, who)
		}
	}
	m.clients.record(now, who, c, where)
	if on != nil {
		on.mu.Lock()
		on.client = client
		on.tally.advance(now)
		on.tally.current.record(c, where)
		on.mu.Unlock()
	}
}

// prefixesOf returns a key's first path segment as root, and its first two segments as prefix. If the key has fewer
// segments, the result ends at the key's last slash. For a key without a slash, both results are noPrefix. Only the
// first nameBytesMax bytes of the key are considered.
func prefixesOf(key []byte) (root, prefix []byte) {
	key = key[:min(len(key), nameBytesMax)]
	first := 2 + bytes.IndexByte(key[1:], '/')
	switch {
	case first > 1:
		return key[:first], key[:first+1+bytes.IndexByte(key[first:], '/')]
	case key[0] == '/':
		return key[:1], key[:1]
	}
	return noPrefix, noPrefix
}
