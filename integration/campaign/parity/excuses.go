package parity

import "troupe/integration/internal/excuse"

const methodPage = "integration/campaign/parity/README.md"

var excuses excuse.List

// Limits of troupe.
var (
	quorumChecks = excuses.Add("more bytes between members, for quorum checks",
		"docs/compatibility.md", "idle members exchange more messages")
)

// Limits of the method.
var (
	servedMore = excuses.Add("a cost is higher, but etcd has failed more calls",
		methodPage, "If etcd failed calls that troupe served, bytes, disk use and medians are not compared")
	busyCrowd = excuses.Add("more bytes under a busy crowd",
		methodPage, "which writes more to a faster server")
	failuresOnly = excuses.Add("a time or a size is worse in a fixed scenario",
		methodPage, "compares their failures but not their times and sizes")
	notRepeated = excuses.Add("a difference does not repeat",
		methodPage, "A difference that does not repeat is only printed")
	busyMachine = excuses.Add("a scenario is uncertain",
		methodPage, "If the machine was too busy to keep time")
)
