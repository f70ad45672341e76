//go:build kubernetes

package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"troupe/integration/harness"
)

const manifests = "/etc/kubernetes/manifests/"

type probe struct {
	HTTPGet struct {
		Scheme, Host, Path string
		Port               string // a number or the name of a container port
	}
}

type container struct {
	Command []string
	Ports   []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

// pod is a running static pod.
type pod struct {
	container
	node      *node
	kill      func() // sends SIGKILL and waits for the exit
	terminate func() // likewise with SIGTERM
}

// startPod waits for a manifest and runs its command, with n.program as etcd. An unasked exit fails the test.
func (n *node) startPod(t *testing.T, name string) *pod {
	t.Helper()
	var manifest struct {
		Spec   struct{ Containers [1]container }
		Status *struct{} // the last key
	}
	eventually(t, "kubeadm writes the manifest", func() error {
		data, err := os.ReadFile(n.root + manifests + name + ".yaml")
		if err = errors.Join(err, yaml.Unmarshal(data, &manifest)); err == nil && manifest.Status == nil {
			return errors.New("it is incomplete")
		}
		return err
	})
	p := &pod{container: manifest.Spec.Containers[0], node: n}
	if p.Command[0] == "etcd" {
		troupe, err := harness.BinaryPath(harness.Troupe)
		must(t, err)
		p.Command[0] = cmp.Or(n.program, troupe)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cmd, log, exited := n.command(ctx, p.Command...), &strings.Builder{}, make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	p.kill = func() {
		cancel()
		<-exited
	}
	var terminated atomic.Bool
	p.terminate = func() {
		terminated.Store(true)
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		defer time.AfterFunc(30*time.Second, cancel).Stop() // the kubelet's grace period
		<-exited
	}
	must(t, cmd.Start())
	go func() {
		defer close(exited)
		if err := cmd.Wait(); ctx.Err() == nil && !terminated.Load() {
			t.Errorf("%s on %s exited: %v", name, n.name, err)
		}
	}()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("end of the log of %s on %s:\n%s", name, n.name, log.String()[max(0, log.Len()-3000):])
		}
	})
	return p
}

// waitProbes waits until the manifest's three probes succeed.
func (p *pod) waitProbes(t *testing.T) {
	t.Helper()
	for _, probe := range []probe{p.StartupProbe, p.LivenessProbe, p.ReadinessProbe} {
		get := probe.HTTPGet
		for _, port := range p.Ports {
			if port.Name == get.Port {
				get.Port = fmt.Sprint(port.ContainerPort)
			}
		}
		url := fmt.Sprintf("%s://%s:%s%s", get.Scheme, get.Host, get.Port, get.Path)
		eventually(t, "probe on "+p.node.name, func() error {
			_, err := output(p.node.command(t.Context(), "curl", "-fsS", "--max-time", "15", "--cacert", pki+"ca.crt", url))
			return err
		})
	}
}

// mirrorEtcd registers a node's etcd pod with the API server. kubeadm finds the members by its annotations.
func mirrorEtcd(t *testing.T, admin, n *node) {
	t.Helper()
	manifest := strings.NewReplacer(
		"\n  name: etcd\n", "\n  name: etcd-"+n.name+"\n",
		"\n  annotations:\n", "\n  annotations:\n    kubernetes.io/config.mirror: test\n",
		"\nspec:\n", "\nspec:\n  nodeName: "+n.name+"\n",
	).Replace(string(n.read(t, manifests+"etcd.yaml")))
	cmd := admin.command(t.Context(), "kubectl", "create", "--validate=false", "-f", "-")
	cmd.Stdin = strings.NewReader(manifest)
	run(t, cmd)
}
