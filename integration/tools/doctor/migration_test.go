//go:build compat

package doctor

import (
	"errors"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// says waits until doctor's output matches, and returns the last group.
func (o operator) says(pattern string) string {
	o.t.Helper()
	var match []string
	harness.Eventually(o.t, clustertest.Timeout, pattern, func() error {
		out := o.run("doctor", lenient...)
		match = regexp.MustCompile(pattern).FindStringSubmatch(out.Stdout)
		if match == nil {
			return errors.New(out.Stdout + out.Stderr)
		}
		return nil
	})
	return match[len(match)-1]
}

func TestMigration_FollowingTheStepsEndsOnTroupe(t *testing.T) {
	t.Parallel()
	for version, kind := range map[string]harness.Kind{"3.5": harness.Etcd35, "3.6": harness.Etcd36, "3.7": harness.Etcd} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t, clustertest.Options{Kinds: clustertest.Of(3, kind)})
			c.Start(t)
			o, back := operator{t: t, at: c.Members[0]}, ""
			o.healthy("hash")
			for range c.Members {
				name := o.says(`move to troupe: ready.* stop (\S+) ` + back)
				m := c.Members[slices.IndexFunc(c.Members, func(m *clustertest.Member) bool { return m.Name == name })]
				m.Terminate(t)
				m.UseKind(t, harness.Troupe)
				m.Start(t)
				back = ".*swap any member back to etcd " + version
			}
			if kind == harness.Etcd35 {
				command := o.says("run `(troupectl downgrade cancel --endpoints=[^`]+)`" + back)
				o.apply(finding{Commands: []string{command}})
			}
			o.says("not applicable: .*migration")
			o.healthy("hash", "version")
		})
	}
}

func TestMigration_V2KeysComeFirst(t *testing.T) {
	c := newCluster(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Etcd35), Args: []string{"--enable-v2"}})
	c.Start(t)
	o := operator{t: t, at: c.Members[0]}
	o.finds("migration: the v2 API is on")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, o.at.URL+"/v2/keys/a?value=1", nil)
	must(t, err)
	response, err := o.at.HTTPClient().Do(request)
	must(t, err)
	must(t, response.Body.Close())
	o.finds("migration: the v2 store holds keys")
	o.says("move to troupe: not yet")
}
