package history

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/integration/internal/exception"
)

// Guarantee is one item of the list in docs/concepts.md, in its words.
type Guarantee string

// The guarantees.
const (
	Serializability Guarantee = "Strict serializability"
	Durability      Guarantee = "Durability"
	AtMostOnce      Guarantee = "A write is applied at most once"
	Failover        Guarantee = "A leader failure does not fail writes on other members"
	AbandonedWrite  Guarantee = "An abandoned write is dropped"
	RightResponse   Guarantee = "Disk corruption does not cause wrong responses"
	RevisionOrder   Guarantee = "Revisions never decrease"
	WatchEvents     Guarantee = "A watch gets each event once"
	WatchHeaders    Guarantee = "A watch can resume after the header revision of a response with events"
	WatchOrder      Guarantee = "The watches of a stream get their events in one order"
	LeaseLasts      Guarantee = "A lease never expires early"
	LeaseEnds       Guarantee = "A lease that nobody renews ends"
	OneOwner        Guarantee = "A lock has one owner"
	StaysReleased   Guarantee = "A released lock stays released"
	WaiterLeaves    Guarantee = "A waiter that gives up does not block the queue"
	TrueExpiry      Guarantee = "A waiter gets `session is expired` only if its lease has ended"
)

// Guarantees lists all that the checker checks.
var Guarantees = []Guarantee{
	Serializability, Durability, AtMostOnce, Failover, AbandonedWrite, RightResponse, RevisionOrder, WatchEvents,
	WatchHeaders, WatchOrder, LeaseLasts, LeaseEnds, OneOwner, StaysReleased, WaiterLeaves, TrueExpiry,
}

// Violation is one breach of a guarantee.
type Violation struct {
	Guarantee Guarantee
	// Problem says in one sentence what is wrong.
	Problem  string
	evidence []evidence
}

// Error returns the problem, and the calls and events that show it in the order in which they began.
func (v Violation) Error() string {
	lines := []string{fmt.Sprintf("%s: %s", v.Guarantee, v.Problem)}
	byTime := func(a, b evidence) int { return cmp.Compare(a.began(), b.began()) }
	for _, e := range slices.SortedStableFunc(slices.Values(v.evidence), byTime) {
		lines = append(lines, "    "+e.String())
	}
	return strings.Join(lines, "\n")
}

// Result is the result of a check.
type Result struct {
	// Violations are in the order in which they were found.
	Violations []Violation
	// Succeeded counts the calls that succeeded, by method. Unknown counts the writes with an unknown outcome.
	Succeeded map[string]int
	Unknown   int
	// Events counts what watches received.
	Events int
	// ExceptionsUsed counts the cases in which the checker has accepted less.
	ExceptionsUsed *exception.Tally
}

// Of returns the violations of one guarantee.
func (v Result) Of(guarantee Guarantee) []Violation {
	return slices.DeleteFunc(slices.Clone(v.Violations), func(x Violation) bool { return x.Guarantee != guarantee })
}

// Without leaves out the violations of some guarantees, for a cluster with members that do not give them.
func (v Result) Without(guarantees ...Guarantee) Result {
	v.Violations = slices.DeleteFunc(slices.Clone(v.Violations), func(x Violation) bool {
		return slices.Contains(guarantees, x.Guarantee)
	})
	return v
}

// Err returns nil if every guarantee held. Otherwise it shows, for each that did not, the violation with the shortest
// evidence. A history without any answer proves nothing, and is an error too.
func (v Result) Err() error {
	var errs []error
	for _, guarantee := range Guarantees {
		if all := v.Of(guarantee); len(all) > 0 {
			shortest := slices.MinFunc(all, func(a, b Violation) int { return cmp.Compare(len(a.evidence), len(b.evidence)) })
			errs = append(errs, fmt.Errorf("%w\n    (violations of this guarantee: %d)", shortest, len(all)))
		}
	}
	if len(v.Succeeded) == 0 {
		errs = append(errs, errors.New("no call was answered"))
	}
	return errors.Join(errs...)
}

// String says how much was checked, and what was excused.
func (v Result) String() string {
	answered := 0
	for _, n := range v.Succeeded {
		answered += n
	}
	return fmt.Sprintf("%d answers, %d writes with an unknown outcome, %d events, %d violations\n%v",
		answered, v.Unknown, v.Events, len(v.Violations), v.ExceptionsUsed)
}
