package archivecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/backup/archive"
	"troupe/cmd/troupectl/internal/cli"
)

type chainReport struct {
	Chain     string `json:"chain"`
	Cluster   string `json:"cluster"`
	Series    string `json:"series"`
	Bytes     int64  `json:"bytes"`
	Encrypted bool   `json:"encrypted"`
	// Gap says why the chain before this one ended.
	Gap    string       `json:"gap,omitempty"`
	Spans  []spanReport `json:"spans"`
	Faults []string     `json:"faults"`
}

type spanReport struct {
	From  archive.Moment   `json:"from"`
	To    archive.Moment   `json:"to"`
	Bases []archive.Moment `json:"bases"`
}

func listCommand(e *cli.Env) *cobra.Command {
	var src source
	cmd := &cobra.Command{
		Use: "list", Short: "Show the spans of time that can be restored", Args: cli.Args(0, 0),
		Long: "Shows the spans that can be restored. It reads only listings and a few headers, and needs no key.\n" +
			"`troupectl backup verify` checks the data.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := src.open(cmd.Context(), e)
			if err != nil {
				return err
			}
			var reports []chainReport
			for _, c := range s.chains {
				r, err := s.report(cmd.Context(), c, c.Faults)
				if err != nil {
					return err
				}
				reports = append(reports, r)
			}
			return cli.Print(e, map[string][]chainReport{"chains": reports}, func(w io.Writer) { printChains(w, reports) })
		},
	}
	src.addFlags(cmd)
	return cmd
}

func (s *session) report(ctx context.Context, c *archive.Chain, faults []error) (r chainReport, err error) {
	owner, _ := archive.ParseChainName(c.Name)
	r = chainReport{Chain: c.Name, Series: c.Series, Bytes: c.Bytes, Gap: c.Gap, Spans: []spanReport{}, Faults: []string{}}
	r.Cluster, _, _ = strings.Cut(owner, "-")
	for _, fault := range faults {
		r.Faults = append(r.Faults, fault.Error())
	}
	r.Encrypted = c.Head != nil && c.Head.Payload.Encrypted
	for _, span := range c.Spans {
		report := spanReport{From: span.From, To: span.To}
		for _, base := range span.Bases {
			report.Bases = append(report.Bases, base.Base.At)
			if !r.Encrypted {
				if r.Encrypted, err = s.Archive.Encrypted(ctx, base); err != nil && !archive.Unusable(err) {
					return r, err
				}
			}
		}
		r.Spans = append(r.Spans, report)
	}
	return r, nil
}

func printChains(w io.Writer, reports []chainReport) {
	rows := [][]string{{"CHAIN", "CLUSTER", "SERIES", "FROM", "TO", "REVISIONS", "BASES", "SIZE", "ENCRYPTED"}}
	var notes []string
	for _, r := range reports {
		size, encrypted := cli.Size(r.Bytes), "no"
		if r.Encrypted {
			encrypted = "yes"
		}
		for _, s := range r.Spans {
			rows = append(rows, []string{r.Chain, r.Cluster, r.Series, localTime(s.From.Time), localTime(s.To.Time),
				fmt.Sprintf("%d-%d", s.From.Revision, s.To.Revision), fmt.Sprint(len(s.Bases)), size, encrypted})
			size = "-" // it is the whole chain's
		}
		if r.Gap != "" {
			notes = append(notes, fmt.Sprintf("Gap before %s: %s", r.Chain, r.Gap))
		}
		if len(r.Spans) == 0 {
			rows = append(rows, []string{r.Chain, r.Cluster, r.Series, "-", "-", "-", "0", size, encrypted})
			notes = append(notes, r.Chain+" has no complete base, so none of it can be restored")
		}
		for _, fault := range r.Faults {
			notes = append(notes, "Fault: "+fault)
		}
	}
	cli.Table(w, rows)
	for _, note := range notes {
		fmt.Fprintln(w, cli.Text(note))
	}
}
