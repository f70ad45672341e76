//go:build slow

package console

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

const waitTimeout = time.Minute

func TestMain(m *testing.M) { harness.Main(m) }

// ui is a running troupectl ui.
type ui struct {
	t            testing.TB
	process      *exec.Cmd
	link, origin string
}

func startUI(t testing.TB, args ...string) *ui {
	t.Helper()
	return startUIWith(t, nil, args...)
}

// startUIWith is startUI with further environment variables.
func startUIWith(t testing.TB, env []string, args ...string) *ui {
	t.Helper()
	args = append([]string{"ui", "--dial-timeout=20s", "--command-timeout=20s"}, args...)
	u := &ui{t: t, process: exec.CommandContext(t.Context(), harness.TroupeCtlPath(t), args...)}
	var log strings.Builder
	u.process.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	u.process.Stderr = &log
	out, err := u.process.StdoutPipe()
	must(t, err)
	must(t, u.process.Start())
	t.Cleanup(func() {
		_ = u.process.Wait() // it was killed
		if t.Failed() || strings.Contains(log.String(), "panic") {
			t.Errorf("troupectl ui said:\n%s", &log)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	u.link = strings.TrimSpace(line)
	parsed, err := url.Parse(u.link)
	must(t, err)
	u.origin = "http://" + parsed.Host
	return u
}

type httpResult struct {
	t      testing.TB
	status int
	header http.Header
	body   string
	// url is where the redirects have led.
	url string
}

// send makes a request, with headers of the form "Name: value".
func send(t testing.TB, method, address, body string, headers ...string) httpResult {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, waitTimeout), method, address, strings.NewReader(body))
	must(t, err)
	request.URL.Host = "127.0.0.1:" + request.URL.Port() // the Host header stays, and no name is resolved
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
		if name == "Host" {
			request.Host = value
		}
	}
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	final := *response.Request.URL
	final.Host = request.Host
	return httpResult{t, response.StatusCode, response.Header, string(text), final.String()}
}

func (u *ui) get(page string) httpResult { return send(u.t, http.MethodGet, u.link+page, "") }

func (u *ui) post(page, form string) httpResult {
	return send(u.t, http.MethodPost, u.link+page, form, "Origin: "+u.origin)
}

func (a httpResult) is(status int, texts ...string) httpResult {
	a.t.Helper()
	must(a.t, contains(a.body, texts...))
	if a.status != status {
		a.t.Fatalf("status %d, want %d: %.3000s", a.status, status, a.body)
	}
	return a
}

// contains requires each text, except that one after "!" must be missing.
func contains(whole string, texts ...string) error {
	for _, text := range texts {
		if part, negated := strings.CutPrefix(text, "!"); strings.Contains(whole, part) == negated {
			return fmt.Errorf("want %.200q in:\n%.3000s", text, whole)
		}
	}
	return nil
}

// store is another client of the cluster.
type store struct {
	*clientv3.Client
	t testing.TB
}

func (s store) put(key, value string, options ...clientv3.OpOption) (revision int64) {
	s.t.Helper()
	r, err := s.Put(harness.Context(s.t, waitTimeout), key, value, options...)
	must(s.t, err)
	return r.Header.Revision
}

func (s store) delete(key string) {
	s.t.Helper()
	_, err := s.Delete(harness.Context(s.t, waitTimeout), key)
	must(s.t, err)
}

func (s store) read(key string) *mvccpb.KeyValue {
	s.t.Helper()
	r, err := s.Get(harness.Context(s.t, waitTimeout), key)
	must(s.t, err)
	return append(r.Kvs, nil)[0]
}

func (s store) holds(key, value string, lease clientv3.LeaseID) {
	s.t.Helper()
	if pair := s.read(key); pair == nil || string(pair.Value) != value || pair.Lease != int64(lease) {
		s.t.Fatalf("%q is %.200q with lease %x, want %.200q with %x", key, pair.GetValue(), pair.GetLease(), value, lease)
	}
}

func (s store) grant() clientv3.LeaseID {
	s.t.Helper()
	r, err := s.Grant(harness.Context(s.t, waitTimeout), 3600)
	must(s.t, err)
	return r.ID
}

func (s store) revoke(lease clientv3.LeaseID) {
	s.t.Helper()
	_, err := s.Revoke(harness.Context(s.t, waitTimeout), lease)
	must(s.t, err)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
