package report

import "fmt"

// Target is what a figure of troupe has to reach. The zero value asks for nothing.
type Target struct {
	Text string
	// NeedsEtcd marks a target that is judged only if etcd was measured.
	NeedsEtcd bool
	// Met judges troupe's values; etcd's stand beside them, and are nil when etcd was not played.
	Met func(troupe, etcd Values) bool
}

// ShareOfEtcd asks for at most a share of etcd's value.
func ShareOfEtcd(key string, share float64) Target {
	return Target{
		Text: fmt.Sprintf("at most %.2f of etcd's", share), NeedsEtcd: true,
		Met: func(troupe, etcd Values) bool { return troupe[key] <= share*etcd[key] },
	}
}

// BelowEtcd asks for less than etcd's value.
func BelowEtcd(key string) Target {
	return Target{
		Text: "below etcd's", NeedsEtcd: true,
		Met: func(troupe, etcd Values) bool { return troupe[key] < etcd[key] },
	}
}

// TimesBefore asks for at most a multiple of another of troupe's own values.
func TimesBefore(key, before string, factor float64) Target {
	return Target{
		Text: fmt.Sprintf("at most %.2f times before", factor),
		Met:  func(troupe, _ Values) bool { return troupe[key] <= factor*troupe[before] },
	}
}

// AboveBefore asks for at most so much more than another of troupe's own values, in the figure's unit.
func AboveBefore(key, before string, more float64) Target {
	return Target{
		Text: fmt.Sprintf("at most %.0f above before", more),
		Met:  func(troupe, _ Values) bool { return troupe[key] <= troupe[before]+more },
	}
}

// AtMost asks for an absolute bound in the figure's unit.
func AtMost(key string, bound float64) Target {
	return Target{
		Text: fmt.Sprintf("at most %.0f", bound),
		Met:  func(troupe, _ Values) bool { return troupe[key] <= bound },
	}
}
