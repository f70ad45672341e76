// Package fair makes calls wait their turn while the member is short of something, so that one greedy client delays
// only itself.
//
// A Gate has a capacity. While some is free and nobody waits, a call passes with two atomic operations. Otherwise it
// waits in the Fair mailbox of the gate's actor, which takes the next call only when there is capacity for it: that of
// the client, and then of the connection, which has used least. Use is what calls really cost, known when they end.
//
// A write keeps its part of the capacity until it is applied, and on a slow link most of that time is spent waiting. So
// the gate for writes also lets calls through for the time in which the member has nothing to do. It limits them only
// while the processors or the store are busy.
//
// A call that ends frees its part before it looks whether any wait, and the first that waits is counted before it
// ticks the actor, so no wake-up is lost.
package fair
