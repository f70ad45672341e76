// Package race runs real members, the mirror and the console under the race detector.
//
//	just campaign race seed=7
//	just campaign race run=TestRace/mirror
//
// # Method
//
// `go test -race` examines only the test's own process. This campaign builds troupe and troupectl with the detector,
// whatever TROUPE_TEST_BINARY and TROUPE_TEST_CTL say, and runs tests of other packages on them.
//
// Those tests kill processes, ignore exit codes, discard output and clear the environment. So each program is started
// through a script that sets GORACE, which makes the detector write each report to a file as soon as it finds the race.
// Any such file fails the campaign. So does a failed or skipped test, or a program that was never started.
//
// # Limits
//
// The detector sees only the accesses that a run makes, and none to mapped files. It takes several times the CPU and
// memory, so tests of speed and of memory limits are left out. It needs a C compiler.
//
// A process that exits with 0 can hang in the detector's own end, runtime.racefini, as .ci/run describes. A test then
// says that the program did not end, although its output is complete. Nothing is repeated for that here, because a hang
// in the program's own shutdown looks alike. Most processes are killed, and never get there.
//
// The package has no code outside its tests.
package race
