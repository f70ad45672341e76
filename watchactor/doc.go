// Package watchactor serves watches: it carries every committed change to the clients that asked for it.
//
//	store --Publish--> hub --> group --append--> ring <--cursor-- stream <--Next-- gateway
//	                    ^                                          |  |
//	                    +------- subscribe, progress barrier ------+  +--> history reader --> History
//
// The hub routes each batch to the groups it concerns. A group encodes it once per range and variant (prev_kv, filters)
// and appends it to a ring. A watch is a cursor into that ring, and Stream.Next builds responses from it on demand.
//
// Writers never wait for watchers. A watch that lags too far falls off its ring (see actors.RingSet), reads history at
// its client's pace and rejoins. It never misses or repeats an event. Only compaction or a revoked permission cancels
// it. Responses to requests are never dropped: at their bound, Stream.Request waits.
//
// A panic in a stream ends that stream. One in a group ends the streams that use it, and one in the hub or the history
// reader ends all streams, with ErrRestarted. Clients then reopen them.
//
// DESIGN.md explains the protocols.
package watchactor
