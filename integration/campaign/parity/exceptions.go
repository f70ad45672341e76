package parity

import "troupe/integration/internal/exception"

var exceptions exception.List

// A deliberate difference from etcd.
var (
	quorumChecks = exceptions.Add(
		"more bytes between members, within the allowance for the quorum checks of idle members")
)

// Limits of the method.
var (
	servedMore   = exceptions.Add("a cost is higher, but etcd has failed calls that troupe served")
	busyCrowd    = exceptions.Add("more bytes under a busy crowd, which writes more to a faster server")
	failuresOnly = exceptions.Add("a time or a size is worse in a fixed scenario, which compares only failures")
	notRepeated  = exceptions.Add("a difference does not repeat")
	busyMachine  = exceptions.Add(
		"a scenario is uncertain, because the machine was too busy or troupe's run did not finish")
)
