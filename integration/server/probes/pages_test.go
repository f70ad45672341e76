//go:build compat

package probes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// asked are probes as they are, and as people write them by mistake.
var asked = []string{
	"/health", "/health?serializable=true", "/health?serializable=TRUE", "/health?serializable=maybe",
	"/health?exclude=NOSPACE", "/health?exclude=CORRUPT", "/health?exclude=nospace", "/health?exclude=",
	"/health?exclude=NOSPACE,CORRUPT", "/health?exclude=NOSPACE&exclude=CORRUPT", "/health/", "/health?verbose",
	"/livez", "/livez?verbose", "/livez?verbose=false", "/livez/", "/livez/serializable_read",
	"/livez/serializable_read?verbose", "/livez/data_corruption", "/livez?exclude=serializable_read&verbose",
	"/readyz", "/readyz?verbose", "/readyz?verbose=0", "/readyz/data_corruption", "/readyz/serializable_read",
	"/readyz/linearizable_read", "/readyz/non_learner", "/readyz/nothing", "/readyz?exclude=nothing&verbose",
	"/readyz/data_corruption?exclude=data_corruption", "/readyz/data_corruption?verbose",
	"/readyz?exclude=data_corruption", "/readyz?exclude=data_corruption&verbose", "/readyz?exclude=&verbose",
	"/readyz?exclude=data_corruption,serializable_read&verbose",
	"/readyz?exclude=data_corruption&exclude=serializable_read&exclude=linearizable_read&exclude=non_learner&verbose",
	"/config/local/log", // the log level cannot be changed while etcd 3.7 runs
	"/readyz?%zz", "/readyz?verbose;exclude=data_corruption",
}

// Every probe, on every port, with every alarm, gets from troupe what it gets from etcd, and is counted alike.
func TestProbes_AnswersAreEtcdsOnEveryPort(t *testing.T) {
	troupe, etcd := start(t, harness.Troupe), start(t, harness.Etcd)
	for _, alarm := range []pb.AlarmType{pb.AlarmType_NONE, pb.AlarmType_CORRUPT, pb.AlarmType_NOSPACE} {
		t.Run(alarm.String(), func(t *testing.T) {
			for _, s := range []target{troupe, etcd} {
				defer raise(t, s, alarm)()
			}
			for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost} {
				for _, path := range asked {
					compare(t, method, path, troupe.URL, etcd.URL)
					compare(t, method, path, troupe.metricsURL, etcd.metricsURL)
				}
			}
			for _, path := range []string{"/health", "/livez", "/readyz", "/metrics"} {
				compare(t, http.MethodGet, path, troupe.PeerURL, etcd.PeerURL)
			}
		})
	}
	if got, want := counted(t, troupe), counted(t, etcd); got != want || want == "" {
		t.Errorf("counted\n%s\netcd:\n%s", got, want)
	}
}

// raise raises an alarm and gives what takes it back.
func raise(t *testing.T, s target, alarm pb.AlarmType) (clear func()) {
	t.Helper()
	if alarm == pb.AlarmType_NONE {
		return func() {}
	}
	ctx := harness.Context(t, limit)
	m := pb.NewMaintenanceClient(s.Conn(t))
	status, err := m.Status(ctx, &pb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	change := func(action pb.AlarmRequest_AlarmAction) {
		t.Helper()
		r := &pb.AlarmRequest{Action: action, Alarm: alarm, MemberID: status.Header.MemberId}
		if _, err := m.Alarm(ctx, r); err != nil {
			t.Fatal(err)
		}
	}
	change(pb.AlarmRequest_ACTIVATE)
	return func() { change(pb.AlarmRequest_DEACTIVATE) }
}

func compare(t *testing.T, method, path, troupe, etcd string) {
	t.Helper()
	got, want := ask(t, method, troupe+path), ask(t, method, etcd+path)
	if got != want {
		t.Errorf("%s %s:\ntroupe: %+v\netcd:   %+v", method, path, got, want)
	}
	if path == "/livez?verbose" && method == http.MethodGet && got.status != http.StatusOK {
		t.Errorf("liveness fails: %+v", got)
	}
}

// counted are the metrics of probes, without the checks that only troupe has.
func counted(t *testing.T, s target) string {
	t.Helper()
	var lines []string
	for line := range strings.SplitSeq(ask(t, http.MethodGet, s.metricsURL+"/metrics").body, "\n") {
		own := strings.Contains(line, `name="disk"`) || strings.Contains(line, `name="space"`) ||
			strings.Contains(line, `name="peers"`)
		if strings.HasPrefix(line, "etcd_server_health") && !own {
			lines = append(lines, line)
		}
	}
	return fmt.Sprint(strings.Join(lines, "\n"))
}
