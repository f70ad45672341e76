// Package failover tests, on real processes, when a cluster replaces its leader at once, when it waits for the election
// timeout, and that it keeps a healthy leader. It asserts no durations; integration/bench measures them.
//
// "just campaign stability" has the long form: large and distant clusters hold a load without an election.
package failover
