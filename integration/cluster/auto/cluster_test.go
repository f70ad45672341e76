//go:build slow

package auto

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	auto         = "--initial-cluster-state=auto"
	promoteEarly = "--learner-promote-after=1s"
)

func TestMain(m *testing.M) { harness.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wipe kills a member and deletes its data.
func wipe(t *testing.T, m *clustertest.Member) {
	t.Helper()
	m.Kill(t)
	must(t, os.RemoveAll(m.Dir))
}

// extend prepares further members that list everybody. The others keep their flags.
func extend(t *testing.T, c *clustertest.Cluster, count int) []*clustertest.Member {
	t.Helper()
	for range count {
		c.Members = append(c.Members, c.NewMember(t, harness.Troupe))
	}
	added := c.Members[len(c.Members)-count:]
	for _, m := range added {
		m.SetArgs("--initial-cluster", c.InitialCluster())
	}
	return added
}

// get returns the status and the body of a page on the client port, or the error.
func get(ctx context.Context, m *clustertest.Member, path string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+path, nil)
	if err != nil {
		return err.Error()
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: m.TLS, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

// awaitPage waits until a page holds all the texts, and returns it.
func awaitPage(t *testing.T, m *clustertest.Member, path string, texts ...string) (page string) {
	t.Helper()
	clustertest.Retry(t, path+" of "+m.Name, func(ctx context.Context) error {
		page = get(ctx, m, path)
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(page, text) }) {
			return fmt.Errorf("got %q, want %q", page, texts)
		}
		return nil
	})
	return page
}

func awaitLog(t *testing.T, m *clustertest.Member, text string) {
	t.Helper()
	if !m.Log().Wait(harness.Context(t, clustertest.Timeout), text) {
		t.Fatalf("%s does not log %q", m, text)
	}
}

func put(t *testing.T, m *clustertest.Member, key string) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key)})
		return err
	})
}

// awaitVoters waits until the members are all that the cluster has, and each of them votes and has the key.
func awaitVoters(t *testing.T, key string, members ...*clustertest.Member) {
	t.Helper()
	for _, m := range members {
		m.WaitReady(t)
	}
	for _, m := range members {
		clustertest.Retry(t, "the voters according to "+m.Name, func(ctx context.Context) error {
			list, err := m.API.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			if len(list.Members) != len(members) || slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner) {
				return fmt.Errorf("the members are %v", list.Members)
			}
			found, err := m.API.Range(ctx, &pb.RangeRequest{Key: []byte(key)})
			if err == nil && found.Count != 1 {
				t.Fatalf("%s lacks %s", m, key)
			}
			return err
		})
	}
}

// admissions adds up a counter of the members, any of which may have led.
func admissions(t *testing.T, action string, members ...*clustertest.Member) (sum float64) {
	t.Helper()
	for _, m := range members {
		sum += m.Metric(t, "troupe_member_admissions_total", `action="`+action+`"`)
	}
	return sum
}
