package pages

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"text/tabwriter"

	"troupe/gateway/internal/clusterview"
	"troupe/gateway/internal/pages/health"
	"troupe/proto"
	"troupe/proto/bytesize"
)

func (p *Pages) clusterHealth() clusterview.Health {
	quorum, state := health.Quorum(p.cfg.Member) == health.QuorumOK, p.cfg.Member.State()
	h := clusterview.Health{Quorum: quorum, Leader: state.Raft.Leader, Alarms: map[proto.MemberID][]string{}}
	for _, a := range state.Alarms {
		id := proto.MemberID(a.MemberID)
		h.Alarms[id] = append(h.Alarms[id], a.Alarm.String())
	}
	return h
}

// serveCluster serves /debug/cluster, which shows all members from this member's point of view.
func (p *Pages) serveCluster(w http.ResponseWriter, r *http.Request) {
	if p.cluster == nil {
		http.Error(w, "this server has no peer client", http.StatusNotImplemented)
		return
	}
	p.render(w, r, "Cluster", clusterView{p.cluster.View()})
}

type clusterView struct{ *clusterview.View }

func (v clusterView) writeText(w io.Writer) {
	_, _ = fmt.Fprintf(w, "%s | %s\n", cmp.Or(strings.Join(v.Problems, " | "), "Healthy"), v.QuorumLine())
	if v.Backup != nil {
		_, _ = fmt.Fprintln(w, v.Backup.Line)
	}
	if v.Placement != nil {
		_, _ = fmt.Fprintln(w, v.Placement.Line)
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "name\tid\trole\tversion\tlag\tdatabase\talarms\tlinks")
	for _, m := range v.Members {
		size := "unknown"
		if m.DBSize != nil {
			size = bytesize.Format(*m.DBSize)
		}
		if m.LearnerRole != nil {
			m.Role += " (" + *m.LearnerRole + ")"
		}
		var links []string
		for _, l := range m.Links {
			links = append(links, l.Name+" "+string(l.State))
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.ID, m.Role, orUnknown(m.Version),
			orUnknown(m.Lag), size, cmp.Or(alarmList(m.Alarms), "unknown"), strings.Join(links, ", "))
	}
	_ = table.Flush()
	for _, m := range v.Members {
		if m.Error != "" {
			_, _ = fmt.Fprintf(w, "%s: %s\n", m.Name, m.Error)
		}
	}
	if v.Omitted > 0 {
		_, _ = fmt.Fprintf(w, "%d more members were not asked\n", v.Omitted)
	}
}

func orUnknown[T string | proto.Index](value *T) string {
	if value == nil {
		return "unknown"
	}
	return fmt.Sprint(*value)
}

// alarmList formats a member's alarms. It returns "none" for an empty list, and "" for nil, which means unknown.
func alarmList(alarms []string) string {
	if alarms == nil {
		return ""
	}
	return cmp.Or(strings.Join(alarms, ", "), "none")
}
