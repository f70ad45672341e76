package console

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/console/relay"
	"troupe/cmd/troupectl/internal/doctor"
	"troupe/cmd/troupectl/internal/memberlist"
)

type membersView struct {
	Members            []cluster.Member
	Answering, Serving int
	Quorum             bool
	// Stalled says that the disk of every member that answers is stalled, so that none can tell of the quorum.
	Stalled bool
	// Troubled says that some member does not serve, or reports an error, such as an alarm.
	Troubled bool
	// Denied says that some member refuses the user, so that its state is not known.
	Denied bool
	// Relay is the URL below which each member has the Pages.
	Relay string
	Pages []string
	// Admin says that the user may see those.
	Admin bool
}

// alarmReport matches an alarm in a member's status.
var alarmReport = regexp.MustCompile(`^memberID:(\d+)\s+alarm:(\w+)\s*$`)

// Report returns an error from a member's status, with a name in place of an alarm's decimal ID.
func (view membersView) Report(text string) string {
	match := alarmReport.FindStringSubmatch(text)
	if match == nil {
		return text
	}
	id, err := strconv.ParseUint(match[1], 10, 64)
	if err != nil {
		return text
	}
	name := "member " + memberlist.Hex(id)
	if i := slices.IndexFunc(view.Members, func(m cluster.Member) bool { return m.ID == memberlist.Hex(id) }); i >= 0 {
		name = view.Members[i].Name
	}
	return "alarm " + match[2] + " on " + name
}

func (v *visit) members() error {
	view := membersView{Members: v.cluster.Observe(), Pages: relay.Pages}
	view.Relay = "http://" + relayHost + strings.TrimPrefix(v.r.Host, consoleHost) + "/" + v.relayToken
	view.Quorum = slices.ContainsFunc(view.Members, func(m cluster.Member) bool { return m.Quorum })
	view.Stalled = !slices.ContainsFunc(view.Members, func(m cluster.Member) bool {
		return m.Status != nil && !cli.DiskStalled(m.Status)
	})
	for _, m := range view.Members {
		if m.Status != nil {
			view.Answering++
		}
		if m.Serves() {
			view.Serving++
		}
		view.Denied = view.Denied || m.Denied
		view.Troubled = view.Troubled || !m.Serves() || len(m.Status.GetErrors()) > 0
	}
	view.Admin = v.cluster.KnownRights().Admin()
	if !view.Troubled { // or the page would wait for the roles
		view.Admin = v.IsAdmin()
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
	result, err := doctor.Examine(v.ctx, v.cmd, v.env, v.cluster.MemberList, v.debugEndpoints, compareHashes)
	if err != nil {
		return err
	}
	return render(v, http.StatusOK, "findings", result)
}
