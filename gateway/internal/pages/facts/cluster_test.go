package facts

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/pages/health"
	"troupe/proto"
)

func TestAlarms_AreBoundedAndStayAsZero(t *testing.T) {
	const member = 2 * alarmsMax
	state := health.State{Membership: &proto.Membership{Members: []proto.Member{{ID: member}}}}
	for id := range uint64(member) {
		state.Alarms = append(state.Alarms, &pb.AlarmMember{MemberID: id + 1, Alarm: pb.AlarmType_NOSPACE})
	}
	registry := prometheus.NewPedanticRegistry()
	Register(registry, Config{State: func() health.State { return state }, DescriptorLimit: func() float64 { return 0 }})
	for _, want := range []map[float64]int{{1: alarmsMax + 1}, {1: 1, 0: alarmsMax}} {
		families, err := registry.Gather()
		series := map[float64]int{}
		for _, f := range families {
			if f.GetName() == "etcd_debugging_server_alarms" {
				for _, m := range f.Metric {
					series[m.GetGauge().GetValue()]++
				}
			}
		}
		if err != nil || !maps.Equal(series, want) {
			t.Errorf("series by value: %v, want %v (%v)", series, want, err)
		}
		state.Alarms = state.Alarms[:1]
	}
}
