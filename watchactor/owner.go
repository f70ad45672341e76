package watchactor

import "sync/atomic"

// Owner counts what the transport holds for the streams of one connection, as reported by Stream.Lend. It limits
// nothing; Credit does. The zero value is ready.
type Owner struct{ held, gone atomic.Int64 }

// Held returns the bytes held now, and the total released so far.
func (o *Owner) Held() (bytes, gone int64) { return o.held.Load(), o.gone.Load() }

// Hold counts bytes as held.
func (o *Owner) Hold(bytes int) { o.held.Add(int64(bytes)) }

// LetGo counts held bytes as released.
func (o *Owner) LetGo(bytes int) {
	o.held.Add(int64(-bytes))
	o.gone.Add(int64(bytes))
}

// Lend reports that the transport holds bytes of a frame, for callers that use no Credit. They count for the stream's
// Owner and for Client.Full until GiveBack.
//
// Deprecated: use a Credit.
func (s *Stream) Lend(bytes int) {
	s.owner.Hold(bytes)
	s.client.lent.Add(int64(bytes))
}

// GiveBack reports that the transport has sent or dropped lent bytes. Any goroutine may call it, also after Close.
//
// Deprecated: use a Credit.
func (s *Stream) GiveBack(bytes int) {
	s.owner.LetGo(bytes)
	s.client.lent.Add(int64(-bytes))
}

// Full reports whether the rings and the lent bytes together reach twice the bound of the rings.
func (c *Client) Full() bool { return c.buffered()/2 >= c.rings.Limit() }

func (c *Client) buffered() int64 { return c.rings.Stats().Bytes + c.lent.Load() }
