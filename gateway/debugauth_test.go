package gateway

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/authactor"
)

// policyOnly is an Auth for anonymous callers.
type policyOnly struct {
	Auth
	policy *authactor.Policy
}

func (p policyOnly) Policy() *authactor.Policy { return p.policy }

func TestRestrict_NewRoutesNeedRoot(t *testing.T) {
	policy, err := authactor.LoadPolicy(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", Options: &authpb.UserAddOptions{NoPassword: true}}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthEnable: &pb.AuthEnableRequest{}},
	} {
		outcome, err := policy.Apply(1, entry)
		if err != nil {
			t.Fatal(err)
		}
		policy = outcome.Policy
	}
	s := &Server{guard: &guard{cfg: &Config{Auth: policyOnly{policy: policy.(*authactor.Policy)}}}}
	for route, want := range map[string]int{"/": 401, "/new": 401, "/healthy": 401, "/debug/v3": 401, "/health": 200} {
		mux, response := http.NewServeMux(), httptest.NewRecorder()
		mux.HandleFunc(route, func(http.ResponseWriter, *http.Request) {})
		s.restrict(mux).ServeHTTP(response, httptest.NewRequest(http.MethodGet, route, nil))
		if response.Code != want {
			t.Errorf("%s: %d, want %d", route, response.Code, want)
		}
	}
}
