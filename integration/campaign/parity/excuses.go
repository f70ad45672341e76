package parity

import "troupe/integration/internal/exception"

var excuses exception.List

// A deliberate difference from etcd.
var (
	quorumChecks = excuses.Add(
		"more bytes between members, within the allowance for the quorum checks of idle members")
)

// Limits of the method.
var (
	servedMore   = excuses.Add("a cost is higher, but etcd has failed calls that troupe served")
	busyCrowd    = excuses.Add("more bytes under a busy crowd, which writes more to a faster server")
	failuresOnly = excuses.Add("a time or a size is worse in a fixed scenario, which compares only failures")
	notRepeated  = excuses.Add("a difference does not repeat")
	busyMachine  = excuses.Add(
		"a scenario is uncertain, because the machine was too busy or troupe's run did not finish")
)
