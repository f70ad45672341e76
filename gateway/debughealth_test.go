package gateway

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/raftactor"
)

func TestDebugActors_HealthIsTheFirstLineInEveryForm(t *testing.T) {
	const healthy = "healthy | alarms: none | quorum: ok (needs 1 of 1 voters) | database: 20.0 KiB of 100 KiB quota (20%)"
	alarm := func(kind pb.AlarmType) func(*fakeRoom) {
		return func(f *fakeRoom) {
			f.state.Alarms = []*pb.AlarmMember{{MemberID: 7, Alarm: kind}, {MemberID: 8, Alarm: kind}}
		}
	}
	for want, change := range map[string]func(*fakeRoom){
		healthy:               func(*fakeRoom) {},
		"alarms: NOSPACE |":   alarm(pb.AlarmType_NOSPACE),
		"alarms: CORRUPT |":   alarm(pb.AlarmType_CORRUPT),
		"quorum: no leader":   func(f *fakeRoom) { f.status.Leader = 0 },
		"quorum: unconfirmed": func(f *fakeRoom) { f.readErr = raftactor.ErrTimeout },
		"quota reached":       func(f *fakeRoom) { f.state.Sizes.Projected = 100 << 10 },
		"disk full":           func(f *fakeRoom) { f.status.LogFull = true },
		"disk stalled":        func(f *fakeRoom) { f.status.DiskStalledTicks = 20 },
		"unhealthy: disk stalled | alarms: none | quorum: unknown": func(f *fakeRoom) {
			f.status.DiskStalledTicks, f.readErr = 20, raftactor.ErrDiskStalled
		},
	} {
		e := newReadyEdge(t, func(c *Config) { c.QuotaBytes = 100 << 10 })
		e.room.set(func() { change(e.room) })
		_, text := get(t, e, "/debug/actors")
		line, _, _ := strings.Cut(text, "\n")
		if !strings.Contains(line, want) || strings.HasPrefix(line, "unhealthy") == (want == healthy) {
			t.Errorf("want %q in %q", want, line)
		}
		for form, part := range map[string]string{"html": line, "json": fmt.Sprintf(`"healthy":%t`, want == healthy)} {
			if _, body := get(t, e, "/debug/actors?format="+form); !strings.Contains(body, part) {
				t.Errorf("%s: the %s lacks %q", want, form, part)
			}
		}
	}
}
