package recoverycmd

import (
	"fmt"
	"io"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
	"troupe/proto/bytesize"
)

// doubtsShownMax is the most ranges of doubtful times that the text output shows for a chain. The JSON output has all
// of them.
const doubtsShownMax = 5

type backupReport struct {
	Chains []chainReport `json:"chains"`
	// Latest is the restore point that a restore without a target would use. If it is nil, LatestError gives the reason.
	Latest      *latestReport `json:"latest"`
	LatestError string        `json:"latest_error,omitempty"`
	// Owner is the ID of the cluster that has claimed the backup last. troupe 0.4 did not record an owner.
	Owner string `json:"owner,omitempty"`
	// OwnerError is the reason why the owner could not be read.
	OwnerError string `json:"owner_error,omitempty"`
}

type latestReport struct {
	Chain        string                  `json:"chain"`
	RestorePoint continuous.RestorePoint `json:"moment"`
	// LastIndex and LastTerm are the position of the chain's last log entry. LastTerm is 0 if it is unknown.
	LastIndex proto.Index `json:"last_index"`
	LastTerm  proto.Term  `json:"last_term"`
}

type chainReport struct {
	Chain   string                `json:"chain"`
	Cluster string                `json:"cluster"`
	Series  string                `json:"series"`
	Origin  continuous.OriginKind `json:"origin"`
	Bytes   int64                 `json:"bytes"`
	// Encryption is "yes", "no", "partly" or "unchecked". Encrypted is true only for "yes".
	Encrypted  bool   `json:"encrypted"`
	Encryption string `json:"encryption"`
	// Gap is the reason why the previous chain ended.
	Gap    string        `json:"gap,omitempty"`
	Spans  []spanReport  `json:"spans"`
	Faults []string      `json:"faults"`
	Doubts []doubtReport `json:"doubtful_times"`

	unchecked bool
}

type spanReport struct {
	From  continuous.RestorePoint   `json:"from"`
	To    continuous.RestorePoint   `json:"to"`
	Bases []continuous.RestorePoint `json:"bases"`
}

// doubtReport is a range of a chain whose times are unreliable, so that it can be restored by revision, but not by
// time.
type doubtReport struct {
	From   continuous.RestorePoint `json:"from"`
	To     continuous.RestorePoint `json:"to"`
	Reason string                  `json:"reason"`
}

func newChainReport(c *continuous.Chain, chronology continuous.Chronology, origin continuous.OriginKind) chainReport {
	r := chainReport{Chain: c.Name, Cluster: c.Cluster(), Series: c.Series, Origin: origin, Bytes: c.Bytes, Gap: c.Gap,
		Spans: []spanReport{}, Faults: texts(c.Faults), Doubts: doubtsOf(c, chronology), unchecked: c.RunsIncomplete}
	for _, span := range c.Spans {
		report := spanReport{From: span.From, To: span.To}
		for _, base := range span.Bases {
			report.Bases = append(report.Bases, base.Base.At)
		}
		r.Spans = append(r.Spans, report)
	}
	return r
}

func texts(errs []error) []string {
	all := []string{}
	for _, err := range errs {
		all = append(all, err.Error())
	}
	return all
}

func doubtsOf(c *continuous.Chain, chronology continuous.Chronology) []doubtReport {
	doubts := []doubtReport{}
	var before *continuous.TimedRun
	for _, run := range chronology {
		if run.Chain != c {
			continue
		}
		switch {
		case run.Doubt != "" && before != nil && before.Doubt == run.Doubt:
			doubts[len(doubts)-1].To = run.To
		case run.Doubt != "":
			doubts = append(doubts, doubtReport{run.From, run.To, run.Doubt})
		case before != nil && before.Doubt == "" && before.To.Revision != run.From.Revision:
			doubts = append(doubts, doubtReport{before.To, run.From, "no member was timing the entries"})
		}
		before = &run
	}
	return doubts
}

func (r backupReport) printChains(w io.Writer) {
	rows := [][]string{{"CHAIN", "CLUSTER", "SERIES", "FROM", "TO", "REVISIONS", "BASES", "SIZE", "ENCRYPTED"}}
	for _, c := range r.Chains {
		size := bytesize.Format(c.Bytes)
		for _, s := range c.Spans {
			rows = append(rows, []string{c.Chain, c.Cluster, c.Series, localTime(s.From.Time), localTime(s.To.Time),
				fmt.Sprintf("%d-%d", s.From.Revision, s.To.Revision), fmt.Sprint(len(s.Bases)), size, c.Encryption})
			size = "-" // the size covers the whole chain, so only its first row shows it
		}
		if len(c.Spans) == 0 {
			rows = append(rows, []string{c.Chain, c.Cluster, c.Series, "-", "-", "-", "0", size, c.Encryption})
		}
	}
	cli.Table(w, rows)
	for _, c := range r.Chains {
		for _, note := range c.notes() {
			fmt.Fprintln(w, cli.Text(note))
		}
	}
}

func (c chainReport) notes() (notes []string) {
	if c.Gap != "" {
		notes = append(notes, fmt.Sprintf("Gap before %s: %s", c.Chain, c.Gap))
	}
	if len(c.Spans) == 0 {
		notes = append(notes, c.Chain+" has no complete base, so none of it can be restored")
	}
	if c.Encryption == "partly" {
		notes = append(notes, c.Chain+" holds plaintext beside encrypted objects, until the retention has passed")
	}
	if c.unchecked {
		notes = append(notes, c.Chain+" has many segments of version 0.2, whose times and encryption only verify checks")
	}
	hidden := max(0, len(c.Doubts)-doubtsShownMax)
	if hidden > 0 {
		notes = append(notes, fmt.Sprintf("Doubtful times in %s: %d earlier stretches, which -w json shows", c.Chain, hidden))
	}
	for _, d := range c.Doubts[hidden:] {
		notes = append(notes, fmt.Sprintf("Doubtful times in %s, from %s to %s: %s", c.Chain, describe(d.From),
			describe(d.To), d.Reason))
	}
	if len(c.Doubts) > 0 {
		notes = append(notes, "Doubtful times are no damage, and affect only --to-time: use --to-revision for those moments")
	}
	for _, fault := range c.Faults {
		notes = append(notes, "Fault: "+fault)
	}
	return notes
}
