//go:build slow

package membership

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/harness"
)

// limit is for whatever a test waits for, on a slow machine.
const limit = time.Minute

// httpClient gives a server up only when it says nothing at all.
var httpClient = &http.Client{Timeout: limit}

func get(t *testing.T, s *harness.Server, path string) string {
	t.Helper()
	return ask(t, s, http.MethodGet, path, "")
}

func ask(t *testing.T, s *harness.Server, method, path, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := httpClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(answer.StatusCode, " ", normalise(s, string(text)))
}

var varying = regexp.MustCompile(`"(cluster_id|member_id|raft_term|raftIndex|raftTerm|raftAppliedIndex|dbSize|` +
	`dbSizeInUse)":"\d+",?`)

// normalise leaves out what differs between two servers, and brings members and checks into one order.
func normalise(s *harness.Server, text string) string {
	if compact := new(bytes.Buffer); json.Compact(compact, []byte(text)) == nil {
		text = compact.String() // protobuf varies its spacing from one binary to the next
	}
	text = strings.ReplaceAll(strings.ReplaceAll(text, s.PeerURL, "PEER"), s.URL, "CLIENT")
	text = varying.ReplaceAllString(text, "")
	var answer map[string]any
	if json.Unmarshal([]byte(text), &answer) != nil {
		lines := strings.Split(text, "\n")
		lines = slices.DeleteFunc(lines, func(l string) bool { // checks that only troupe has
			return strings.HasPrefix(l, "[+]peers") || strings.HasPrefix(l, "[+]disk") || strings.HasPrefix(l, "[+]space")
		})
		slices.Sort(lines)
		return strings.Join(lines, "\n")
	}
	var members []string
	list, _ := answer["members"].([]any)
	for _, m := range list {
		members = append(members, describe(m.(map[string]any)))
	}
	slices.Sort(members)
	delete(answer, "members")
	if m, ok := answer["member"].(map[string]any); ok {
		answer["member"] = describe(m)
	}
	return fmt.Sprint(answer, members)
}

func describe(member map[string]any) string {
	delete(member, "ID")
	return fmt.Sprint(member)
}

// member gives the id of the member with that peer URL.
func member(t *testing.T, s *harness.Server, url string) uint64 {
	t.Helper()
	r, err := pb.NewClusterClient(s.Conn(t)).MemberList(harness.Context(t, limit), &pb.MemberListRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range r.Members {
		if slices.Contains(m.PeerURLs, url) {
			return m.ID
		}
	}
	t.Fatalf("%s has no member with %s: %v", s.Kind, url, r.Members)
	return 0
}

// awaitNoLeader waits until a member has noticed that its quorum is gone.
func awaitNoLeader(t *testing.T, s *harness.Server) {
	t.Helper()
	harness.Eventually(t, limit, s.Kind.String()+" steps down", func() error {
		if answer := get(t, s, "/health"); !strings.Contains(answer, "RAFT NO LEADER") {
			return fmt.Errorf("%s", answer)
		}
		return nil
	})
}

// absentURL reserves a peer URL on which nobody listens.
func absentURL(t *testing.T) string { return "http://" + harness.FreeAddress(t) }

// Whoever has lost the quorum that way gets the member back with all data, and the voter that never came is gone for
// good. Before that a start serves nobody, and says why.
func TestMembers_ForcedToBeAloneTheMemberHasAllItsData(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "the line of the log is troupe's")
	t.Parallel()
	learnerURL, voterURL := absentURL(t), absentURL(t)
	// A start gives up its first attempt to join after 5 s and two election timeouts.
	s := harness.Start(t, harness.Options{Args: []string{"--heartbeat-interval=50", "--election-timeout=250"}})
	kv := pb.NewKVClient(s.Conn(t))
	for i := range 100 {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "k%d", i), Value: []byte("v")}
		if _, err := kv.Put(harness.Context(t, limit), put); err != nil {
			t.Fatal(err)
		}
	}
	before := s.Hashes(t)
	cluster := pb.NewClusterClient(s.Conn(t))
	for _, add := range []*pb.MemberAddRequest{{PeerURLs: []string{learnerURL}, IsLearner: true},
		{PeerURLs: []string{voterURL}}} {
		if _, err := cluster.MemberAdd(harness.Context(t, limit), add); err != nil {
			t.Fatal(err)
		}
	}
	gone := member(t, s, voterURL)
	awaitNoLeader(t, s)
	s.Kill(t)
	if err := s.Launch(); err != nil {
		t.Fatal(err)
	}
	if !s.Log().Wait(harness.Context(t, limit), "--force-new-cluster makes this member the only one again") {
		t.Errorf("a start without a quorum does not say so:\n%s", s.Log().Tail(5))
	}
	s.Kill(t)
	s.SetArgs("--force-new-cluster")
	s.Start(t)
	harness.SameHashes(t, "before", before, "forced", s.Hashes(t))
	s.Kill(t)
	s.SetArgs()
	s.Start(t)
	all := &pb.MemberListRequest{Linearizable: true}
	r, err := pb.NewClusterClient(s.Conn(t)).MemberList(harness.Context(t, limit), all)
	if err != nil || len(r.Members) != 1 {
		t.Errorf("members %v, %v", r, err)
	}
	update := &pb.MemberUpdateRequest{ID: gone, PeerURLs: []string{voterURL}}
	_, err = pb.NewClusterClient(s.Conn(t)).MemberUpdate(harness.Context(t, limit), update)
	if status.Code(err) != codes.NotFound {
		t.Errorf("the voter that was dropped: %v", err)
	}
}

// The checks can be turned off; what would leave a cluster of nobody is refused all the same. etcd ends over it, at
// every later start, too.
func TestMembers_TheLastVoterStays(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd ends")
	t.Parallel()
	learnerURL := absentURL(t)
	for _, args := range [][]string{nil, {"--strict-reconfig-check=false"}} {
		s := harness.Start(t, harness.Options{Args: args})
		cluster := pb.NewClusterClient(s.Conn(t))
		add := &pb.MemberAddRequest{PeerURLs: []string{learnerURL}, IsLearner: true}
		if _, err := cluster.MemberAdd(harness.Context(t, limit), add); err != nil {
			t.Fatal(err)
		}
		remove := &pb.MemberRemoveRequest{ID: member(t, s, s.PeerURL)}
		_, err := cluster.MemberRemove(harness.Context(t, limit), remove)
		if status.Convert(err).Message() != "etcdserver: re-configuration failed due to not enough started members" {
			t.Errorf("%v: removing the only voter: %v", args, err)
		}
		s.Kill(t)
		s.Start(t)
	}
}
