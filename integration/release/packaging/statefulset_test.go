package packaging

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"troupe/cmd/node"
	"troupe/integration/harness"
)

type probe struct{ HTTPGet struct{ Path, Port string } }

type container struct {
	Image string
	Args  []string
	Env   []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

// podArgs expands the variables in the arguments, as the kubelet does for a pod in the namespace "test".
func (c container) podArgs(pod string) string {
	fields := map[string]string{"metadata.name": pod, "metadata.namespace": "test"}
	args := strings.Join(c.Args, " ")
	for _, v := range slices.Backward(c.Env) {
		args = strings.ReplaceAll(args, "$("+v.Name+")", v.Value+fields[v.ValueFrom.FieldRef.FieldPath])
	}
	return args
}

type pod struct {
	*harness.Server
	// ports maps the container's port names to loopback addresses.
	ports map[string]string
}

func (p pod) await(t *testing.T, probe probe, status int) {
	t.Helper()
	harness.Eventually(t, timeout, probe.HTTPGet.Path, func() error {
		response, err := p.HTTPClient().Get("http://" + p.ports[probe.HTTPGet.Port] + probe.HTTPGet.Path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != status {
			return fmt.Errorf("status %d, want %d", response.StatusCode, status)
		}
		return nil
	})
}

func TestStatefulSet_RunsOnLoopback(t *testing.T) {
	t.Parallel()
	var set struct {
		Spec struct {
			Replicas    int
			ServiceName string
			Template    struct {
				Spec struct{ Containers []container }
			}
		}
	}
	documents := strings.Split(read(t, "../../../docs/deploy/statefulset.yaml"), "\n---\n")
	must(t, yaml.Unmarshal([]byte(documents[len(documents)-1]), &set))
	c := set.Spec.Template.Spec.Containers[0]
	contains(t, c.Image, ":"+node.Version)

	var pods []pod
	var dns []string
	for i := range set.Spec.Replicas {
		s := harness.New(t, harness.Options{NoFlags: true})
		ports := map[string]string{"client": s.Endpoint(), "peer": harness.FreeAddress(t), "metrics": harness.FreeAddress(t)}
		pods = append(pods, pod{s, ports})
		for _, port := range c.Ports {
			dns = append(dns, fmt.Sprintf("troupe-%d.%s.test.svc:%d", i, set.Spec.ServiceName, port.ContainerPort),
				ports[port.Name])
		}
	}
	for i, p := range pods {
		local := []string{"/var/lib/etcd", p.Dir}
		for _, port := range c.Ports {
			local = append(local, fmt.Sprint("0.0.0.0:", port.ContainerPort), p.ports[port.Name])
		}
		args := strings.NewReplacer(append(local, dns...)...).Replace(c.podArgs(fmt.Sprint("troupe-", i)))
		requireLoopback(t, args)
		p.SetArgs(strings.Fields(args)...)
		must(t, p.Launch())
		p.await(t, c.StartupProbe, http.StatusOK)
		p.await(t, c.LivenessProbe, http.StatusOK)
		if i == 0 {
			p.await(t, c.ReadinessProbe, http.StatusServiceUnavailable)
		}
	}
	for _, p := range pods {
		p.await(t, c.ReadinessProbe, http.StatusOK)
	}
	_, err := pods[0].Client(t).Put(harness.Context(t, timeout), "greeting", "hello")
	must(t, err)
	pods[2].Terminate(t)
	pods[2].Start(t)
	pods[2].await(t, c.ReadinessProbe, http.StatusOK)
	r, err := pods[2].Client(t).Get(harness.Context(t, timeout), "greeting")
	must(t, err)
	contains(t, fmt.Sprint(r.Kvs), "hello")
}

// OrderedReady would never start the second member, and a rolling update under Parallel ignores members that are down.
func TestStatefulSet_StopsMembersOnlyWithinTheDisruptionBudget(t *testing.T) {
	t.Parallel()
	var manifest struct {
		Spec struct {
			MaxUnavailable      int
			PodManagementPolicy string
			UpdateStrategy      struct{ Type string }
		}
	}
	for document := range strings.SplitSeq(read(t, "../../../docs/deploy/statefulset.yaml"), "\n---\n") {
		must(t, yaml.Unmarshal([]byte(document), &manifest))
	}
	if s := manifest.Spec; s.MaxUnavailable != 1 || s.PodManagementPolicy != "Parallel" ||
		s.UpdateStrategy.Type != "OnDelete" {
		t.Errorf("%+v", s)
	}
}

func requireLoopback(t *testing.T, settings string) {
	t.Helper()
	if strings.Count(settings, "://") != strings.Count(settings, "://127.0.0.1:") {
		t.Fatalf("a URL was not mapped to loopback:\n%s", settings)
	}
}
