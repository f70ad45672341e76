package usage

import (
	"bytes"
	"hash/maphash"
	"strings"
	"sync"
	"time"
)

// noPrefix stands for the prefix of the keys that have none. A real one ends with a slash.
var noPrefix = []byte("(no prefix)")

// Meter has the counts of one member. Any goroutine may use it.
type Meter struct {
	began time.Duration
	// seed is secret, so that a client cannot choose names that share a bucket.
	seed    maphash.Seed
	clients table
	// prefixes have two path segments and roots have one. A flood on /jobs/ID/state has no heavy prefix, but a heavy root.
	prefixes, roots table
}

// NewMeter returns a Meter. All times are of one monotonic clock.
func NewMeter(now time.Duration) *Meter { return &Meter{began: now, seed: maphash.MakeSeed()} }

// Connection has the counts of one connection, which owns it. The zero value is ready for use.
type Connection struct {
	mu        sync.Mutex
	client    string
	tally     tally
	agent     string
	agentOnce sync.Once
}

// NoteAgent keeps the user agent of the connection's first call. Later calls do not pay for reading theirs.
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

// Record counts a call. on is nil if it has no connection, and key is empty if it has no key.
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

// prefixesOf returns a key up to the end of its first and of its second path segment. A key with fewer segments counts
// up to its last slash. Only the first nameBytesMax bytes are looked at.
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
