//go:build kubernetes

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/charttest"
)

type podObject struct {
	stored
	Spec charttest.PodSpec
}

type podList struct{ Items []podObject }

// workers play the scheduler, the kubelets and the network for a StatefulSet. Pod N runs on node N.
type workers struct {
	t     *testing.T
	api   api
	nodes []*node
	// dir holds the volumes by their claims' UIDs, the logs, and in exec/ a script for each pod that enters it.
	dir string

	mu sync.Mutex
	// ready and images are by ordinal. readyMin is the lowest count of ready pods since it was last set.
	ready    map[int]bool
	images   map[int]string
	readyMin int
	// held is the ordinal of a pod whose process is kept from running, or -1.
	held int
	// dead is the UID of a pod whose node has died: its process is killed, and nobody confirms its deletion.
	dead string
	// records are by ordinal, and addresses counts those that were given out.
	records   []record
	addresses int
}

func startWorkers(t *testing.T, a api, nodes []*node) *workers {
	w := &workers{t: t, api: a, nodes: nodes, dir: t.TempDir(), ready: map[int]bool{}, images: map[int]string{}, held: -1}
	w.records = make([]record, len(nodes))
	must(t, os.Mkdir(w.dir+"/exec", 0o700))
	var running sync.WaitGroup
	running.Go(func() {
		stops := map[string]context.CancelFunc{}
		for ctx := t.Context(); pause(ctx, 200*time.Millisecond); {
			w.locked(w.publishNames)
			pods, err := get[podList](ctx, a, "pods")
			w.check(err)
			for _, p := range pods.Items {
				if stops[p.Metadata.UID] == nil {
					life, stop := context.WithCancel(ctx)
					stops[p.Metadata.UID] = stop
					running.Go(func() { w.runPod(life, p) })
				}
				if p.Metadata.DeletionTimestamp != "" || w.isDead(p) {
					stops[p.Metadata.UID]()
				}
			}
		}
	})
	t.Cleanup(func() {
		running.Wait()
		for i := 0; t.Failed() && i < len(nodes); i++ {
			log := w.log(i)
			t.Logf("end of the log of pod %d:\n%s", i, log[max(0, len(log)-6000):])
		}
	})
	return w
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func (w *workers) check(err error) {
	if err != nil && w.t.Context().Err() == nil {
		w.t.Error(err)
	}
}

func (w *workers) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *workers) logPath(ordinal int) string { return fmt.Sprintf("%s/%d.log", w.dir, ordinal) }

// log returns the output of all pods that have had the ordinal.
func (w *workers) log(ordinal int) string {
	text, _ := os.ReadFile(w.logPath(ordinal))
	return string(text)
}

// dial is the client Service: it connects to some ready pod.
func (w *workers) dial(ctx context.Context, _ string) (net.Conn, error) {
	address := ""
	w.locked(func() {
		for ordinal := range w.ready {
			address = w.records[ordinal].address + ":2379"
		}
	})
	if address == "" {
		return nil, errors.New("no pod is ready")
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// workload is a pod on its node.
type workload struct {
	*workers
	podObject
	charttest.Container
	ordinal       int
	node          *node
	address       string
	args, environ []string
}

// runPod restarts the pod's container until ctx ends, and then confirms the pod's deletion.
func (w *workers) runPod(ctx context.Context, object podObject) {
	name, test := object.Metadata.Name, w.t.Context()
	ordinal, err := strconv.Atoi(name[strings.LastIndex(name, "-")+1:])
	w.check(err)
	p := &workload{
		workers: w, podObject: object, Container: object.Spec.Containers[0], ordinal: ordinal, node: w.nodes[ordinal],
	}
	if _, err = w.api.call(test, http.MethodPost, "pods/"+name+"/binding", fmt.Sprintf(
		`{"metadata":{"name":%q,"uid":%q},"target":{"name":%q}}`, name, p.Metadata.UID, p.node.name)); err != nil {
		w.t.Log("a pod was deleted before it had a node:", err)
		return
	}
	p.connect()
	for err = p.prepare(ctx); err != nil && pause(ctx, time.Second); err = p.prepare(ctx) {
		w.t.Log(name, "waits:", err)
	}
	for p.setReady(false); ctx.Err() == nil; pause(ctx, time.Second) {
		if !p.isHeld() {
			p.runContainer(ctx)
		}
	}
	p.disconnect()
	if w.isDead(object) {
		return
	}
	_, err = w.api.call(test, http.MethodDelete, "pods/"+name,
		fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.Metadata.UID))
	w.check(err)
}

func (w *workers) isDead(p podObject) (dead bool) {
	w.locked(func() { dead = w.dead == p.Metadata.UID })
	return dead
}

func (p *workload) isHeld() (held bool) {
	p.locked(func() { held = p.held == p.ordinal })
	return held
}

// prepare provides the volumes and the variables.
func (p *workload) prepare(ctx context.Context) (err error) {
	for _, m := range p.VolumeMounts {
		i := slices.IndexFunc(p.Spec.Volumes, func(v charttest.Volume) bool { return v.Name == m.Name })
		err = errors.Join(err, p.mount(ctx, p.Spec.Volumes[i], p.node.root+m.MountPath))
	}
	p.args, p.environ = p.Expand(p.Metadata.Name, func(name, key string) string {
		secret, failure := get[stored](ctx, p.api, "secrets/"+name)
		err = errors.Join(err, failure)
		return string(secret.Data[key])
	})
	// The image has only the two programs, and no directory that can be written.
	p.environ = append(p.environ, "PATH="+os.Getenv(imageEnv), "HOME=/absent", "TMPDIR=/absent")
	if err != nil {
		return err
	}
	p.locked(func() { p.images[p.ordinal] = p.Image })
	script := "#!/bin/sh\nexec"
	for _, word := range p.command(ctx).Args {
		script += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return os.WriteFile(p.dir+"/exec/"+p.Metadata.Name, []byte(script+` "$@"`), 0o600)
}

func (p *workload) mount(ctx context.Context, v charttest.Volume, path string) error {
	if err := errors.Join(os.RemoveAll(path), os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return err
	}
	if name := v.PersistentVolumeClaim.ClaimName; name != "" {
		claim, err := get[stored](ctx, p.api, "persistentvolumeclaims/"+name)
		if err != nil {
			return err
		}
		dir := filepath.Join(p.dir, claim.Metadata.UID)
		return errors.Join(os.MkdirAll(dir+"/lost+found", 0o700), os.Symlink(dir, path))
	}
	secret, err := get[stored](ctx, p.api, "secrets/"+v.Secret.SecretName)
	if err != nil && !v.Secret.Optional {
		return err
	}
	err = os.Mkdir(path, 0o700)
	for key, data := range secret.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(path, key), data, 0o440))
	}
	return err
}

func (p *workload) command(ctx context.Context, args ...string) *exec.Cmd {
	return p.node.command(ctx, slices.Concat([]string{"env", "-i"}, p.environ, args)...)
}

// runContainer returns when the process has exited. The end of ctx sends it SIGTERM.
func (p *workload) runContainer(ctx context.Context) {
	log, err := os.OpenFile(p.logPath(p.ordinal), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	p.check(err)
	defer log.Close()
	ctx, stop := context.WithCancel(ctx)
	cmd := p.command(ctx, slices.Concat(p.Command, p.args)...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = log, log, 30*time.Second
	cmd.Cancel = func() error {
		if p.isDead(p.podObject) {
			return cmd.Process.Kill()
		}
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	var probes sync.WaitGroup
	probes.Go(func() {
		for pause(ctx, 200*time.Millisecond) && !p.isHeld() {
		}
		stop()
	})
	probes.Go(func() {
		if p.repeat(ctx, p.StartupProbe, true, func(ok bool) bool { return !ok }); ctx.Err() == nil {
			probes.Go(func() { p.repeat(ctx, p.LivenessProbe, true, func(bool) bool { return true }) })
			p.repeat(ctx, p.ReadinessProbe, false, func(ok bool) bool { p.setReady(ok); return true })
		}
		p.setReady(false)
	})
	fmt.Fprintln(log, "the container has exited:", cmd.Run())
	stop()
	probes.Wait()
}

// repeat runs a probe for as long as next returns true. A vital probe that reaches its threshold fails the test.
func (p *workload) repeat(ctx context.Context, probe charttest.Probe, vital bool, next func(ok bool) bool) {
	for failures := 0; ; pause(ctx, time.Duration(probe.PeriodSeconds)*time.Second) {
		err := p.probe(ctx, probe)
		if failures++; err == nil {
			failures = 0
		}
		if ctx.Err() != nil || !next(err == nil) {
			return
		}
		if vital && failures == probe.FailureThreshold {
			p.t.Errorf("the kubelet would kill %s: %v", p.Metadata.Name, err)
		}
	}
}

func (p *workload) probe(ctx context.Context, probe charttest.Probe) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(probe.TimeoutSeconds)*time.Second)
	defer cancel()
	command := p.command(ctx, probe.Exec.Command...)
	for _, port := range p.Ports {
		if port.Name == probe.HTTPGet.Port {
			command = exec.CommandContext(ctx, "curl", "-fsS",
				fmt.Sprintf("http://%s:%d%s", p.address, port.ContainerPort, probe.HTTPGet.Path))
		}
	}
	_, err := output(command)
	return err
}

func (p *workload) setReady(ready bool) {
	status := "True"
	p.locked(func() {
		if p.ready[p.ordinal] = true; !ready {
			delete(p.ready, p.ordinal)
			status, p.readyMin = "False", min(p.readyMin, len(p.ready))
		}
	})
	_, err := p.api.call(p.t.Context(), http.MethodPatch, "pods/"+p.Metadata.Name+"/status",
		fmt.Sprintf(`{"status":{"phase":"Running","conditions":[{"type":"Ready","status":%q}]}}`, status))
	p.check(err)
}
