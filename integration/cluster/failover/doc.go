// Package failover tests, on real processes, when a cluster replaces its leader at once, when it waits for the election
// timeout, and that it keeps a healthy leader. It asserts no durations; integration/bench measures them.
//
// The long forms:
//
//	just campaign locks-in-failover   a lock never has two owners when a living leader is taken for dead
//	just campaign stability           large and distant clusters hold a load without an election, on an idle machine
package failover
