// Package clustertest runs clusters of real processes for integration tests. Each member is troupe, etcd 3.7 or
// etcd 3.6, and listens on loopback.
//
//	c := clustertest.Start(t, clustertest.Options{Partitions: true})
//	load := c.StartWorkload(t, 1)
//	c.Isolate(c.Leader(t))
//	load.Progress(t, 10)
//	c.Heal()
//	load.Check(t)
//
// Methods that wait consider only the live members: those that have become ready and are not stopped, frozen or
// isolated. A member that panics, or exits without the test expecting it, fails the test. A failed test prints the end
// of every member's log; set TROUPE_TEST_LOGS to a directory to keep the whole logs.
//
// Call all methods from the test's goroutine. Member.API is safe for concurrent use.
package clustertest
