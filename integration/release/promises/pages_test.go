//go:build slow

package promises

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// startInUse returns a member with a key, a lease and a watch, so that its pages have no empty lists and the metrics
// that appear on first use exist.
func startInUse(t *testing.T) *harness.Server {
	t.Helper()
	s := start(t, "--metrics=extensive")
	c, ctx := s.Client(t), harness.Context(t, waitTimeout)
	lease, err := c.Grant(ctx, 3600)
	must(t, err)
	_, err = c.KeepAliveOnce(ctx, lease.ID)
	must(t, err)
	c.Watch(ctx, "a/", clientv3.WithPrefix())
	put, err := c.Put(ctx, "a/b", "c", clientv3.WithLease(lease.ID))
	must(t, err)
	_, err = c.Get(ctx, "a/b")
	must(t, err)
	_, err = c.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical())
	must(t, err)
	for _, probe := range []string{"/health", "/livez", "/readyz"} {
		s.Page(t, probe)
	}
	return s
}

// keepReading fills the reports of load, which cover only the last seconds.
func keepReading(t *testing.T, s *harness.Server) (stop func()) {
	client := s.Client(t)
	_, err := client.Get(harness.Context(t, waitTimeout), "a/b")
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			_, _ = client.Get(ctx, "a/b") // failures show as missing fields
		}
	}()
	return stop
}

func TestJSONFields_KeepNamesAndTypes(t *testing.T) {
	t.Parallel()
	s := startInUse(t)
	defer keepReading(t, s)()
	pages := map[string]string{"/debug/actors": s.URL, "/debug/clients": s.URL, "/debug/keyspace": s.URL,
		"/health": s.URL, "/version": s.URL, "/members": s.PeerURL}
	harness.Eventually(t, waitTimeout, "the released JSON fields", func() error {
		found, err := pageFields(t, pages)
		if err != nil {
			return err
		}
		// A row has "mostly" only if one name dominates it. That is certain for a prefix, because there is one client.
		found = slices.DeleteFunc(found, func(line string) bool {
			return strings.HasSuffix(line, ".mostly string") && !strings.Contains(line, ".prefixes[]")
		})
		return compare(t, "fields.txt", found)
	})
}

// pageFields lists the fields of JSON pages, which are given as a map from the path to the port's URL.
func pageFields(t *testing.T, pages map[string]string) (found []string, err error) {
	for path, port := range pages {
		_, body := harness.Page(t, port+path+"?format=json")
		var page json.RawMessage
		if err := json.Unmarshal([]byte(body), &page); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		found = append(found, fields(t, path+" ", page)...)
	}
	return found, nil
}

// fields lists the path and type of every leaf of a JSON value.
func fields(t *testing.T, path string, value json.RawMessage) []string {
	t.Helper()
	var found []string
	switch value[0] {
	case '{':
		var object map[string]json.RawMessage
		must(t, json.Unmarshal(value, &object))
		for name, field := range object {
			if strings.Trim(name, "0123456789") == "" {
				name = "ID" // the object is a map by member ID
			}
			found = append(found, fields(t, path+"."+name, field)...)
		}
	case '[':
		var list []json.RawMessage
		must(t, json.Unmarshal(value, &list))
		for _, element := range list {
			found = append(found, fields(t, path+"[]", element)...)
		}
	case '"':
		return []string{path + " string"}
	case 't', 'f':
		return []string{path + " boolean"}
	default: // including null, which rates are until the second request
		return []string{path + " number"}
	}
	return found
}

var (
	labelName = regexp.MustCompile(`[{,](\w+)="`)
	// platformMetric matches what depends on the Go version or the operating system.
	platformMetric = regexp.MustCompile(`^(# TYPE )?(go|process)_`)
)

func TestMetrics_KeepNamesTypesAndLabels(t *testing.T) {
	t.Parallel()
	s := startInUse(t)
	_, err := pb.NewMaintenanceClient(s.Conn(t)).Alarm(harness.Context(t, waitTimeout),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE})
	must(t, err)
	if _, err := s.Client(t).MemberPromote(harness.Context(t, waitTimeout), 1); err == nil {
		t.Fatal("promoted a member that does not exist")
	}
	harness.Eventually(t, waitTimeout, "the released metrics", func() error {
		return compare(t, "metrics.txt", metrics(t, s))
	})
}

// metrics lists the name and type of each metric, and the names of its labels.
func metrics(t *testing.T, s *harness.Server) []string {
	_, page := s.Page(t, "/metrics")
	var found []string
	var family string
	for line := range strings.SplitSeq(page, "\n") {
		if platformMetric.MatchString(line) {
			continue
		}
		if nameAndType, ok := strings.CutPrefix(line, "# TYPE "); ok {
			family = nameAndType
			found = append(found, family)
		}
		for _, label := range labelName.FindAllStringSubmatch(line, -1) {
			found = append(found, family+" {"+label[1]+"}")
		}
	}
	return found
}
