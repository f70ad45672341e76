// Package fair makes calls wait their turn while the member is short of something, so that one greedy client delays
// only itself.
//
// A gate has a capacity. While some is free and nobody waits, a call passes with two atomic operations. Otherwise it
// waits in the Fair mailbox of the gate's actor, which takes the next call only when there is capacity for it: that of
// the client, and then of the connection, which has used least. Use is what calls really cost, known when they end.
// The oldest call goes first once as much work has overtaken it as it costs itself.
//
// The capacity for writes follows their delay; see window.
//
// A call that ends frees its part before it looks whether any wait, and the first that waits is counted before it
// ticks the actor, so no wake-up is lost.
package fair
