//go:build slow

package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

func TestMatrix_IsComplete(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "the routes come from troupe's source")
	f := start(t, "--enable-pprof")
	t.Run("every RPC has a case", func(t *testing.T) { checkRPCCoverage(t, f) })
	t.Run("every route has a case", func(t *testing.T) { checkRouteCoverage(t, f) })
}

var servedMethod = regexp.MustCompile(`grpc_server_started_total\{grpc_method="(\w+)",grpc_service="([\w.]+)"`)

// checkRPCCoverage looks for RPCs in the descriptors and in the metrics, where the server lists what it has registered.
func checkRPCCoverage(t *testing.T, f *fixture) {
	_, metrics := f.root.get(t, "/metrics")
	served := servedMethod.FindAllStringSubmatch(metrics, -1)
	if len(served) == 0 {
		t.Fatal("the metrics list no RPC")
	}
	for _, match := range served {
		if name := "/" + match[2] + "/" + match[1]; methods()[shortName(name)].fullName != name {
			t.Errorf("%s is served but has no descriptor: add it to methods", name)
		}
	}
	for name := range methods() {
		if !slices.ContainsFunc(rpcCases, func(c rpcCase) bool { return c.method == name }) {
			t.Errorf("%s has no case: add it to rpcCases", name)
		}
	}
}

var refusal = regexp.MustCompile(`permission denied|user name is empty|invalid auth token`)

func (c rpcCase) requestFor(t *testing.T, f *fixture) string {
	t.Helper()
	member := f.root.do(t, "Cluster/MemberList", `{}`).(*pb.MemberListResponse).Header.MemberId
	return strings.NewReplacer("$member", fmt.Sprint(member), "$peer", f.PeerURL).Replace(c.request)
}

// run returns the outcome for each caller.
func (c rpcCase) run(t *testing.T, route string, f *fixture) (outcomes []string) {
	t.Helper()
	request := c.requestFor(t, f)
	for _, who := range f.callers() {
		var outcome string
		if route == "" {
			_, outcome = who.call(t, c.method, request)
		} else {
			outcome = who.post(t, route, request)
		}
		if outcome == ok && c.restore != nil {
			c.restore(t, f)
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes
}

// post returns the outcome of a call on the JSON gateway. For an error that is the HTTP status and the whole body,
// which clients such as Patroni parse.
func (c caller) post(t *testing.T, route, request string) string {
	t.Helper()
	response := c.request(t, http.MethodPost, route, request)
	defer response.Body.Close()
	var first json.RawMessage
	err := json.NewDecoder(response.Body).Decode(&first)
	if errors.Is(err, io.EOF) {
		return endOfStream
	}
	must(t, err)
	if response.StatusCode != http.StatusOK {
		return fmt.Sprint(response.StatusCode, " ", jsonOutcome(t, first))
	}
	return jsonOutcome(t, first)
}

func jsonOutcome(t *testing.T, message json.RawMessage) string {
	t.Helper()
	var fields struct {
		Code   int
		Error  json.RawMessage
		Result struct {
			Reason string `json:"cancel_reason"`
		}
	}
	must(t, json.Unmarshal(message, &fields))
	switch {
	case fields.Code != 0 || fields.Error != nil:
		compact, err := json.Marshal(message)
		must(t, err)
		return string(compact)
	case fields.Result.Reason != "":
		return "cancelled: " + fields.Result.Reason
	}
	return ok
}
