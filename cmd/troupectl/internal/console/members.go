package console

import (
	"net/http"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/console/relay"
	"troupe/cmd/troupectl/internal/doctor"
)

type membersView struct {
	Members   []cluster.Member
	Answering int
	Quorum    bool
	// Troubled says that some member lacks a quorum or reports an error, such as an alarm.
	Troubled bool
	// Denied says that some member refuses the user, so that its state is not known.
	Denied bool
	// Relay is the URL below which each member has the Pages.
	Relay string
	Pages []string
}

func (v *visit) members() error {
	view := membersView{Members: v.cluster.Members(), Pages: relay.Pages}
	view.Relay = "http://" + relayHost + strings.TrimPrefix(v.r.Host, consoleHost) + "/" + v.relayToken
	view.Quorum = slices.ContainsFunc(view.Members, func(m cluster.Member) bool { return m.Quorum })
	for _, m := range view.Members {
		if m.Status != nil {
			view.Answering++
		}
		view.Denied = view.Denied || m.Denied
		view.Troubled = view.Troubled || !m.Quorum || len(m.Status.GetErrors()) > 0
	}
	v.Polls = true
	return render(v, http.StatusOK, "members", view)
}

func (v *visit) doctorForm() error { return render(v, http.StatusOK, "doctor", struct{}{}) }

// examine answers only a POST, so that no link, reload or prefetch starts the checks.
func (v *visit) examine() error {
	select {
	case v.examining <- struct{}{}:
		defer func() { <-v.examining }()
	default:
		return refusal("The checks are already running for another tab.")
	}
	compareHashes := v.r.PostFormValue("hashes") != ""
	result, err := doctor.Examine(v.ctx, v.cmd, v.env, v.cluster.Roster, v.debugEndpoints, compareHashes)
	if err != nil {
		return err
	}
	return render(v, http.StatusOK, "findings", result)
}
