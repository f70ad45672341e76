package gateway

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"text/tabwriter"

	"troupe/gateway/internal/clusterview"
	"troupe/proto"
)

// newClusterSampler returns nil if the configuration has no way to ask the members.
func (s *Server) newClusterSampler() *clusterview.Sampler {
	if s.cfg.Peers == nil || s.cfg.Reporter == nil {
		return nil
	}
	return clusterview.NewSampler(s.pageLife, clusterview.Source{Cluster: s.cfg.Cluster, Peers: s.cfg.Peers,
		Local: s.cfg.Reporter, Membership: memberInfo{s}.Membership, Health: s.clusterHealth})
}

func (s *Server) clusterHealth() clusterview.Health {
	h := clusterview.Health{Quorum: s.probeQuorum() == quorumOK, Alarms: map[proto.MemberID][]string{}}
	h.Leader = s.cfg.Raft.Status().Leader
	for _, a := range s.cfg.Store.State().Alarms {
		id := proto.MemberID(a.MemberID)
		h.Alarms[id] = append(h.Alarms[id], a.Alarm.String())
	}
	return h
}

// serveCluster shows all members as this one sees them.
func (s *Server) serveCluster(w http.ResponseWriter, r *http.Request) {
	if s.debug.cluster == nil {
		http.Error(w, "this server has no peer client", http.StatusNotImplemented)
		return
	}
	switch v := s.debug.cluster.View(); formOf(r) {
	case formJSON:
		serveJSON(w, v)
	case formHTML:
		s.servePage(w, clusterPage, v)
	default:
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		writeCluster(w, v)
	}
}

func writeCluster(w io.Writer, v *clusterview.View) {
	_, _ = fmt.Fprintf(w, "%s | %s\n", cmp.Or(strings.Join(v.Problems, " | "), "Healthy"), v.QuorumLine())
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "name\tid\trole\tversion\tlag\tdatabase\talarms\tlinks")
	for _, m := range v.Members {
		size := "unknown"
		if m.DBSize != nil {
			size = spellBytes(*m.DBSize)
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

// alarmList is empty if the alarms are unknown.
func alarmList(alarms []string) string {
	if alarms == nil {
		return ""
	}
	return cmp.Or(strings.Join(alarms, ", "), "none")
}
