package pages

import (
	"time"

	"troupe/actors"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/pages/health"
)

// actorsView is one immutable sample of /debug/actors. proto.IntrospectPicture must have all its JSON fields.
type actorsView struct {
	// Health covers only this member. ClusterProblems are the problems that /debug/cluster reports.
	Health          health.Summary `json:"health"`
	ClusterProblems []string       `json:"cluster_problems"`
	Requests        requestsView   `json:"requests"`
	// Time is when the sample was taken, and PictureSeconds is how long taking it took.
	Time           time.Time `json:"time"`
	PictureSeconds float64   `json:"picture_seconds"`
	// IntervalSeconds is the period that the rates cover. Without a recent earlier sample it is 0, and the rates are null.
	IntervalSeconds float64 `json:"interval_seconds"`
	// RecentSeconds is the period that recent quantiles cover, 0 in the first sample.
	RecentSeconds float64    `json:"recent_seconds"`
	Member        memberView `json:"member"`
	Gateway       Load       `json:"gateway"`
	Totals        totalsView `json:"totals"`
	// Kinds are sorted by name.
	Kinds []kindView `json:"kinds"`
	// Actors has a few actors of each kind, namely those in the worst condition. The worst come first.
	Actors []actorView `json:"actors"`
	// Timeline is large, so its JSON is served only on request.
	Timeline *timelineView `json:"-"`
}

// memberView identifies the member that the sample is from.
type memberView struct {
	ID        string `json:"id"`
	ClusterID string `json:"cluster_id"`
	Name      string `json:"name"`
	Version   string `json:"version"`
	Leader    bool   `json:"leader"`
	Ready     bool   `json:"ready"`
	Term      uint64 `json:"term"`
	Revision  int64  `json:"revision"`
	Applied   uint64 `json:"applied_index"`
}

// Load is the current usage of the gateway's memory budget and of its limits.
type Load struct {
	Connections      int     `json:"connections"`
	HalfOpen         int     `json:"half_open_connections"`
	Requests         int64   `json:"requests_in_flight"`
	AnswerBytes      int64   `json:"answer_bytes"`
	AnswerBytesBound int64   `json:"answer_bytes_bound"`
	Limits           []Limit `json:"gates"`
	Budget           Budget  `json:"budget"`
}

// Budget is the gateway's memory budget.
type Budget []admission.Share

// Limit is one of the gateway's limits. Open is the amount in use, and Bound is the maximum.
type Limit struct {
	Name  string `json:"name"`
	Open  int64  `json:"open"`
	Bound int64  `json:"bound"`
}

// totalsView counts the actors by condition. Full, Stuck and Strained count only sampled actors.
type totalsView struct {
	Actors   int `json:"actors"`
	Full     int `json:"full"`
	Stuck    int `json:"stuck"`
	Strained int `json:"strained"`
	// StuckJobs counts the stuck jobs of all actors. An actor with a stuck job is not counted in Stuck for that reason.
	StuckJobs int `json:"stuck_jobs"`
}

// timesView summarizes a distribution of durations, both since the start and over the last RecentSeconds. The quantiles
// come from a histogram whose buckets are powers of two. So each quantile is an upper bound, and at most twice the true
// value.
type timesView struct {
	Count       uint64  `json:"count"`
	P50         float64 `json:"p50_seconds"`
	P99         float64 `json:"p99_seconds"`
	RecentCount uint64  `json:"recent_count"`
	RecentP50   float64 `json:"recent_p50_seconds"`
	RecentP99   float64 `json:"recent_p99_seconds"`
}

// laneView describes one lane, or priority class, of an actor's mailbox. In a kindView it has that lane's totals over
// all actors of the kind.
type laneView struct {
	Lane       string  `json:"lane"`
	Policy     string  `json:"policy"`
	Depth      int     `json:"depth"`
	Bound      int     `json:"bound"`
	Bytes      int64   `json:"bytes"`
	BytesBound int64   `json:"bytes_bound"`
	Fill       float64 `json:"fill"`
	HighWater  int     `json:"high_water"`
	// The counters since the start, as in actors.LaneStats.
	Admitted  uint64 `json:"admitted"`
	Rejected  uint64 `json:"rejected"`
	Dropped   uint64 `json:"dropped"`
	Coalesced uint64 `json:"coalesced"`
	Resynced  uint64 `json:"resynced"`
	Whispered uint64 `json:"whispered"`
	Aborted   uint64 `json:"aborted"`
	// Overflowed is how many messages per second were rejected, dropped or replaced by a resync marker since the previous
	// sample.
	Overflowed *float64  `json:"overflowed_per_second"`
	Wait       timesView `json:"wait"`
}

// actorView is one actor.
type actorView struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// Component is the part of the daemon that the actor belongs to. The JSON name "room" must stay, for compatibility.
	Component string `json:"room"`
	// Condition is "full", "stuck", "job stuck", "strained" or "calm". It is also "full" if the mailbox has rejected
	// messages since the previous sample.
	Condition   string     `json:"condition"`
	Fill        float64    `json:"fill"`
	BusySeconds float64    `json:"busy_seconds"`
	BusyWith    string     `json:"busy_with"`
	Handled     uint64     `json:"handled"`
	Rate        *float64   `json:"handled_per_second"`
	Turns       uint64     `json:"turns"`
	Ticks       int        `json:"ticks_waiting"`
	Restarts    uint64     `json:"restarts"`
	Retiring    bool       `json:"retiring"`
	Pinned      bool       `json:"pinned"`
	OnPanic     string     `json:"on_panic"`
	Work        timesView  `json:"work"`
	Lanes       []laneView `json:"lanes"`
	// Jobs are the running jobs, the oldest first.
	Jobs []jobView `json:"jobs"`

	rank actors.Condition
}

// kindView has the totals over all actors of one kind. In its Lanes, Depth and Bytes are sums over the actors, the
// bounds apply to a single mailbox, and Fill is the value of the fullest mailbox.
type kindView struct {
	Kind      string `json:"kind"`
	Component string `json:"room"`
	Condition string `json:"condition"`
	Actors    int    `json:"actors"`
	Busy      int    `json:"busy"`
	Full      int    `json:"full"`
	// BusySeconds and BusyWith describe the turn that has been running longest.
	BusySeconds float64        `json:"busy_seconds"`
	BusyWith    string         `json:"busy_with"`
	Handled     uint64         `json:"handled"`
	Rate        *float64       `json:"handled_per_second"`
	Turns       uint64         `json:"turns"`
	Restarts    uint64         `json:"restarts"`
	Work        timesView      `json:"work"`
	Lanes       []kindLaneView `json:"lanes"`
	// Jobs has an element for each name that a job has had, sorted by name.
	Jobs []jobSumsView `json:"jobs"`
}

// kindLaneView is a laneView for a kind. It adds the most messages and the most bytes that any one mailbox has queued.
type kindLaneView struct {
	laneView
	DepthMax int   `json:"depth_max"`
	BytesMax int64 `json:"bytes_max"`
}
