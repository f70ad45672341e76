//go:build kubernetes

package platforms

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	namespace = "load"
	pageSize  = 200
	// onlyOurs leaves out the ConfigMap that a controller puts in each namespace.
	onlyOurs = "?fieldSelector=metadata.name!%3Dkube-root-ca.crt"
)

type metadata struct {
	Name, Continue  string
	ResourceVersion int64 `json:",string"`
}

type object struct {
	Metadata metadata
	Data     struct{ Value string }
}

// collection is the objects of one kind, with everything that kubectl has reported about them.
type collection struct {
	kind  string
	admin *node

	mu           sync.Mutex
	acknowledged map[string]int64 // resource versions by name; 0 if the first answer was lost
	watched      map[string]object
	revision     int64 // of the last event
	retries      int
}

// payload is 1 KiB of valid base64 that differs for each name.
func payload(name string) string { return strings.Repeat(name, 1024)[:1024] }

func (c *collection) path() string {
	return "/api/v1/namespaces/" + namespace + "/" + strings.ToLower(c.kind) + "s"
}

// create creates the objects, repeating only those whose creation was not acknowledged.
func (c *collection) create(t *testing.T, names []string) {
	for range 10 {
		var input, stderr strings.Builder
		for _, name := range names {
			fmt.Fprintf(&input, `{"apiVersion":"v1","kind":%q,"metadata":{"name":%q},"data":{"value":%q}}`,
				c.kind, name, payload(name))
		}
		cmd := c.admin.command(t.Context(), "kubectl", "create", "-n", namespace, "--validate=false", "-f-", "-o=json")
		cmd.Stdin, cmd.Stderr = strings.NewReader(input.String()), &stderr
		err := stream(cmd, func(d *json.Decoder) error {
			var o object
			if err := d.Decode(&o); err != nil {
				return err
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.acknowledged[o.Metadata.Name] = o.Metadata.ResourceVersion
			return nil
		})
		c.mu.Lock()
		names = slices.DeleteFunc(names, func(name string) bool {
			if strings.Contains(stderr.String(), strconv.Quote(name)+" already exists") {
				c.acknowledged[name] = 0
			}
			_, done := c.acknowledged[name]
			return done
		})
		c.retries += len(names)
		c.mu.Unlock()
		if len(names) == 0 || t.Context().Err() != nil {
			return
		}
		t.Logf("repeating %d %ss: %v: %.200s", len(names), c.kind, err, strings.TrimSpace(stderr.String()))
		time.Sleep(time.Second)
	}
	t.Errorf("%d %ss could not be created", len(names), c.kind)
}

// stream runs a command and calls next for each JSON value that it prints.
func stream(cmd *exec.Cmd, next func(*json.Decoder) error) error {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for d := json.NewDecoder(out); err == nil && d.More(); {
		if err = next(d); err != nil {
			_ = cmd.Process.Kill()
		}
	}
	return errors.Join(err, cmd.Wait())
}

// watch records events until ctx ends. If the API server ends the watch, it resumes after the last event. It
// never lists, which would hide a gap. With several servers it visits each in turn, because one that has restarted
// has no older events in its cache.
func (c *collection) watch(ctx context.Context, t *testing.T, servers ...*node) {
	for visit := 0; ; visit++ {
		path := fmt.Sprint(c.path(), onlyOurs, "&watch=true&resourceVersion=", c.revision)
		kubectl := []string{"kubectl", "--server", "https://" + servers[visit%len(servers)].ip + ":6443"}
		if len(servers) > 1 {
			path += "&timeoutSeconds=15"
			kubectl = append(kubectl, "--request-timeout=20s")
		}
		err := stream(c.admin.command(ctx, append(kubectl, "get", "--raw", path)...), func(d *json.Decoder) error {
			var event struct {
				Type   string
				Object struct {
					object
					Message string
				}
			}
			if err := d.Decode(&event); err != nil {
				return err
			}
			if event.Type == "ERROR" {
				return errors.New(event.Object.Message)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			m := event.Object.Metadata
			if _, again := c.watched[m.Name]; again || event.Type != "ADDED" || m.ResourceVersion <= c.revision {
				t.Errorf("%s watch: %s %+v after revision %d; seen before: %t", c.kind, event.Type, m, c.revision, again)
			}
			c.watched[m.Name], c.revision = event.Object.object, m.ResourceVersion
			return nil
		})
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			t.Logf("resuming the %s watch: %v", c.kind, err)
		}
		time.Sleep(time.Second)
	}
}

// listing is a paged list in progress.
type listing struct {
	of      *collection
	meta    metadata
	objects []object
	pages   int
}

// list reads the first page, which must reflect every acknowledged creation.
func (c *collection) list(t *testing.T) *listing {
	var newest int64
	c.mu.Lock()
	for _, revision := range c.acknowledged {
		newest = max(newest, revision)
	}
	c.mu.Unlock()
	l := &listing{of: c}
	l.next(t, 1) // leaves more to read at any scale
	if l.meta.ResourceVersion < newest {
		t.Errorf("listed %ss at revision %d after %d was acknowledged", c.kind, l.meta.ResourceVersion, newest)
	}
	return l
}

func (l *listing) next(t *testing.T, size int) {
	var page struct {
		Metadata metadata
		Items    []object
	}
	path := fmt.Sprint(l.of.path(), onlyOurs, "&limit=", size, "&continue=", url.QueryEscape(l.meta.Continue))
	eventually(t, "read a page", func() error {
		out, err := output(l.of.admin.command(t.Context(), "kubectl", "get", "--raw", path))
		if err != nil {
			t.Log("repeating a page:", err)
			return err
		}
		return json.Unmarshal([]byte(out), &page)
	})
	if len(page.Items) > size || l.pages > 0 && page.Metadata.ResourceVersion != l.meta.ResourceVersion {
		t.Errorf("a page with %d objects and %+v follows %+v", len(page.Items), page.Metadata, l.meta)
	}
	l.meta, l.objects, l.pages = page.Metadata, append(l.objects, page.Items...), l.pages+1
}

func (l *listing) finish(t *testing.T) {
	for l.meta.Continue != "" {
		l.next(t, pageSize)
	}
}

// check requires exactly the objects that the watch received up to the list's revision.
func (l *listing) check(t *testing.T) {
	c := l.of
	c.mu.Lock()
	defer c.mu.Unlock()
	var want []object
	for _, name := range slices.Sorted(maps.Keys(c.watched)) {
		if o := c.watched[name]; o.Metadata.ResourceVersion <= l.meta.ResourceVersion {
			want = append(want, o)
		}
	}
	t.Logf("list at revision %d: %d %ss in %d pages", l.meta.ResourceVersion, len(l.objects), c.kind, l.pages)
	if !slices.Equal(l.objects, want) {
		t.Errorf("that list differs from the %d objects watched up to its revision", len(want))
	}
}

func (c *collection) waitWatched(t *testing.T, count int) {
	eventually(t, "watch "+c.kind+"s", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.watched) < count {
			return fmt.Errorf("%d of %d events", len(c.watched), count)
		}
		return nil
	})
}

// check requires that the watch received each acknowledged object intact.
func (c *collection) check(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, revision := range c.acknowledged {
		if o := c.watched[name]; o.Data.Value != payload(name) || revision != 0 && o.Metadata.ResourceVersion != revision {
			t.Errorf("%s %s was created at revision %d; the watch received %+v", c.kind, name, revision, o)
		}
	}
	t.Logf("%ss: %d created (%d attempts repeated), %d watched", c.kind, len(c.acknowledged), c.retries, len(c.watched))
}
