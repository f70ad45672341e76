package peerapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"troupe/proto"
)

var standbyPolicy = proto.LearnerPolicy{Role: proto.LearnerStandby, Delay: time.Minute}

type standbyMember struct{ fakeMember }

func (standbyMember) LearnerPolicy() (proto.MemberID, proto.LearnerPolicy) { return 4, standbyPolicy }

func TestLearnerPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		member  Member
		cluster proto.ClusterID
		id      proto.MemberID
		want    proto.LearnerPolicy
	}{
		"the learner":     {standbyMember{}, 7, 4, standbyPolicy},
		"another member":  {standbyMember{}, 7, 5, proto.LearnerPolicy{}},
		"another cluster": {standbyMember{}, 8, 4, proto.LearnerPolicy{}},
		"no such route":   {nil, 7, 4, proto.LearnerPolicy{Role: proto.LearnerManual}},
	} {
		handler := http.NotFoundHandler() // as on etcd
		if c.member != nil {
			handler = NewHandler(7, c.member)
		}
		server := httptest.NewServer(handler)
		got, err := NewClient(server.Client()).LearnerPolicy(t.Context(), server.URL, c.cluster, c.id)
		server.Close()
		if got != c.want || (err != nil) != (c.want.Role == "") {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}
