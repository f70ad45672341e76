//go:build compat

package membership

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"troupe/integration/harness"
)

// post makes a call of the JSON gateway and gives code and body, without ids and addresses.
func post(t *testing.T, s *harness.Server, path, body string) string {
	t.Helper()
	return ask(t, s, http.MethodPost, "/v3/"+path, body)
}

// pair is troupe and etcd, started with the same flags.
type pair [2]*harness.Server

func startPair(t *testing.T, args ...string) pair {
	t.Helper()
	p := pair{harness.New(t, harness.Options{Kind: harness.Troupe, Args: args}),
		harness.New(t, harness.Options{Kind: harness.Etcd, Args: args})}
	p.each(func(s *harness.Server) {
		if err := s.Run(); err != nil {
			t.Errorf("%s: %v", s.Kind, err)
		}
	})
	if t.Failed() {
		t.FailNow()
	}
	return p
}

func (p pair) each(f func(*harness.Server)) {
	var wait sync.WaitGroup
	for _, s := range p {
		wait.Go(func() { f(s) })
	}
	wait.Wait()
}

// same asks both the same and compares the answers.
func (p pair) same(t *testing.T, what string, f func(*harness.Server) string) {
	t.Helper()
	var responses [2]string
	p.each(func(s *harness.Server) {
		for i := range p {
			if p[i] == s {
				responses[i] = f(s)
			}
		}
	})
	if responses[0] != responses[1] {
		t.Errorf("%s\ntroupe: %s\n  etcd: %s", what, responses[0], responses[1])
	}
}

// A voter that is added and never comes takes the quorum of a lone member along. From then on both say the same, at the
// same pace; what is asked of the whole cluster fails, what is asked of the member alone goes on.
func TestMembers_AVoterThatNeverComesTakesTheQuorumAlong(t *testing.T) {
	t.Parallel()
	learnerURL, voterURL, anotherURL := absentURL(t), absentURL(t), absentURL(t)
	p := startPair(t)
	p.same(t, "put", func(s *harness.Server) string { return post(t, s, "kv/put", `{"key":"YQ==","value":"YQ=="}`) })
	p.same(t, "learner", func(s *harness.Server) string {
		return post(t, s, "cluster/member/add", `{"peerURLs":["`+learnerURL+`"],"isLearner":true}`)
	})
	p.same(t, "voter", func(s *harness.Server) string {
		return post(t, s, "cluster/member/add", `{"peerURLs":["`+voterURL+`"]}`)
	})
	for _, s := range p {
		awaitNoLeader(t, s)
	}
	p.same(t, "another voter", func(s *harness.Server) string {
		return post(t, s, "cluster/member/add", `{"peerURLs":["`+anotherURL+`"]}`)
	})
	p.same(t, "another learner", func(s *harness.Server) string {
		return post(t, s, "cluster/member/add", `{"peerURLs":["`+anotherURL+`"],"isLearner":true}`)
	})
	var wait sync.WaitGroup
	for path, body := range map[string]string{
		"kv/put": `{"key":"YQ==","value":"Yg=="}`, "kv/range": `{"key":"YQ=="}`, "lease/grant": `{"TTL":100}`,
		"cluster/member/list": `{"linearizable":true}`, "cluster/member/remove": `{"ID":"1"}`,
		"maintenance/status": `{}`, "kv/deleterange": `{"key":"YQ=="}`,
	} {
		wait.Go(func() { p.same(t, path, func(s *harness.Server) string { return post(t, s, path, body) }) })
	}
	for _, url := range []string{learnerURL, voterURL, ""} {
		wait.Go(func() {
			for _, path := range []string{"cluster/member/promote", "maintenance/transfer-leadership"} {
				p.same(t, path+" "+url, func(s *harness.Server) string {
					id := uint64(17)
					if url != "" {
						id = member(t, s, url)
					}
					return post(t, s, path, fmt.Sprintf(`{"ID":"%d","targetID":"%[1]d"}`, id))
				})
			}
		})
	}
	for _, path := range []string{"/health", "/livez", "/readyz?verbose", "/health?serializable=true", "/readyz",
		"/livez?verbose", "/readyz/non_learner"} {
		wait.Go(func() { p.same(t, path, func(s *harness.Server) string { return get(t, s, path) }) })
	}
	for path, body := range map[string]string{
		"kv/range": `{"key":"YQ==","serializable":true}`, "cluster/member/list": `{}`,
	} {
		wait.Go(func() { p.same(t, path, func(s *harness.Server) string { return post(t, s, path, body) }) })
	}
	wait.Wait()
}
