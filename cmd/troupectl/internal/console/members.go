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
	// Stalled is true if every reachable member has a stalled disk. Such members cannot report whether there is a quorum.
	Stalled bool
	// Troubled is true if some member does not serve, or reports an error such as an alarm.
	Troubled bool
	// Denied is true if some member denies the user access, so that the member's state is unknown.
	Denied bool
	// Relay is the base URL under which the relay serves each member's debug pages. Pages are the titles of those pages.
	Relay string
	Pages []string
	// Admin is true if the user may see the members' debug pages.
	Admin bool
}

// alarmReport matches an alarm among the errors in a member's status.
var alarmReport = regexp.MustCompile(`^memberID:(\d+)\s+alarm:(\w+)\s*$`)

// Report rewrites an error text from a member's status for display. If the text is an alarm, the member's name replaces
// the decimal member ID. Any other text is returned unchanged.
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
	if !view.Troubled { // in a troubled cluster, reading the user's roles could hold up the page
		view.Admin = v.IsAdmin()
	}
	v.Polls = true
	return render(v, http.StatusOK, "members", view)
}

func (v *visit) doctorForm() error { return render(v, http.StatusOK, "doctor", struct{}{}) }

// examine runs doctor's checks and shows the result. It is routed only for POST, so that no link, reload or prefetch
// starts the checks.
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
