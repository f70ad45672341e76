//go:build kubernetes

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"troupe/cmd/charttest"
	"troupe/cmd/node"
)

// These tests need only Helm. integration/campaign/platforms runs the chart.
const (
	chartDir    = "../packaging/chart/troupe"
	chartValues = "--values=../packaging/chart/testdata/"
	open        = "--set=openToAllPods=true"
)

func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	path, err := charttest.Helm(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + os.DevNull}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

type chartPod struct {
	charttest.PodSpec
	SecurityContext struct {
		RunAsNonRoot                   bool
		RunAsUser, RunAsGroup, FSGroup json.Number
		SupplementalGroups             []int
	}
}

type chartObject struct {
	Kind string
	Spec struct {
		Replicas, MaxUnavailable int
		PodManagementPolicy      string
		UpdateStrategy           struct{ Type string }
		Template                 struct{ Spec chartPod }
		Suspend                  bool
		JobTemplate              struct {
			Spec struct {
				Template struct {
					Metadata struct{ Labels map[string]string }
					Spec     chartPod
				}
			}
		}
		Ingress   []struct{ From []struct{} }
		Groups    []struct{ Rules []struct{ Expr string } }
		Endpoints []struct {
			Relabelings       []struct{ Replacement string }
			MetricRelabelings []struct{ SourceLabels []string }
		}
	}
}

// render lints the chart, and returns the objects of the release "a" in the namespace "b" by their kinds.
func render(t *testing.T, values ...string) map[string]chartObject {
	t.Helper()
	if out, err := helm(t, append([]string{"lint", "--strict", chartDir}, values...)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	out, err := helm(t, append([]string{"template", "a", chartDir, "--namespace=b"}, values...)...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	objects := map[string]chartObject{}
	for document := range strings.SplitSeq(out, "\n---\n") {
		var o chartObject
		if err := yaml.Unmarshal([]byte(document), &o); err != nil {
			t.Fatal(err)
		}
		objects[o.Kind] = o
	}
	return objects
}

// podSettings parses each pod's command line, and checks that its files are on volumes.
func podSettings(t *testing.T, set chartObject) (pods []node.Config) {
	t.Helper()
	c := set.Spec.Template.Spec.Containers[0]
	for i := range set.Spec.Replicas {
		args, environ := c.Expand(fmt.Sprint("a-troupe-", i), func(string, string) string { return "secret" })
		o, err := parse(args, environ)
		if err != nil || len(o.warnings) > 0 {
			t.Fatalf("%q: %v, warnings %q", args, err, o.warnings)
		}
		own := o.node.Name + "=" + o.node.AdvertisePeerURLs[0].String()
		if members := strings.Split(o.node.InitialCluster, ","); len(members) != set.Spec.Replicas || members[i] != own {
			t.Errorf("%s in %q", own, members)
		}
		for _, setting := range slices.Concat(args, environ) {
			_, path, _ := strings.Cut(setting, "=")
			mounted := !strings.HasPrefix(path, "/")
			for _, m := range c.VolumeMounts {
				mounted = mounted || strings.HasPrefix(path, m.MountPath+"/")
			}
			if !mounted {
				t.Errorf("%s is on no volume", setting)
			}
		}
		pods = append(pods, o.node)
	}
	return pods
}

// checkVerifyJob requires a pod that reads the members' backup, and that no Service or budget takes for a member.
func checkVerifyJob(t *testing.T, job chartObject, url string, suspended bool) {
	t.Helper()
	pod := job.Spec.JobTemplate.Spec.Template
	if job.Spec.Suspend != suspended || !slices.Contains(pod.Spec.Containers[0].Args, "--url="+url) ||
		pod.Metadata.Labels["app.kubernetes.io/name"] == "troupe" || !pod.Spec.SecurityContext.RunAsNonRoot {
		t.Errorf("%+v", job)
	}
}

func TestChart_Defaults(t *testing.T) {
	t.Parallel()
	objects := render(t, open)
	set := objects["StatefulSet"]
	if pods := podSettings(t, set); len(pods) != 3 || pods[0].InitialClusterState != "auto" {
		t.Errorf("%+v", pods)
	}
	if image := set.Spec.Template.Spec.Containers[0].Image; image != "troupe:"+node.Version {
		t.Errorf("the image is %s, but the version is %s", image, node.Version)
	}
	// OrderedReady would never start the second member, and a rolling update under Parallel ignores members that are down.
	if set.Spec.PodManagementPolicy != "Parallel" || set.Spec.UpdateStrategy.Type != "OnDelete" ||
		objects["PodDisruptionBudget"].Spec.MaxUnavailable != 1 {
		t.Errorf("%+v", objects)
	}
}

func TestChart_ANewInstallationIsOpenOnlyByChoice(t *testing.T) {
	t.Parallel()
	for _, values := range []string{"size=3", "rootPassword.secret=root", "restore.fromSnapshot=true"} {
		out, err := helm(t, "template", chartDir, "--set", values)
		for _, choice := range []string{"tls.secret", "networkPolicy.enabled", "openToAllPods"} {
			if err == nil || !strings.Contains(out, choice) {
				t.Errorf("%s: got %v, want a refusal that names %s\n%.500s", values, err, choice, out)
			}
		}
	}
	for _, choice := range []string{
		"--set=tls.secret=s", "--set=tls.certManager.issuerRef.name=i", "--set=networkPolicy.enabled=true", open,
		"--is-upgrade", "--is-upgrade --set=openToAllPods=null", // as with the values of an earlier chart
	} {
		if out, err := helm(t, append([]string{"template", chartDir}, strings.Fields(choice)...)...); err != nil {
			t.Errorf("%s: %v\n%s", choice, err, out)
		}
	}
}

func TestChart_Everything(t *testing.T) {
	t.Parallel()
	objects := render(t, chartValues+"everything.yaml")
	pods := podSettings(t, objects["StatefulSet"])
	c := pods[1]
	got := fmt.Sprintln(pods[0].LeaderPriority, c.LeaderPriority, pods[4].LeaderPriority, c.InitialRestore.RestorePoint,
		c.AutoCompactionRetention, c.MaxTxnOps, c.ListenPeerURLs[0].Scheme, c.ClientTLS.ClientCertAuth,
		c.InitialRestore.Users)
	if want := "5 10 0 2000004711 5m 256 https true latest\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
	checkVerifyJob(t, objects["CronJob"], c.Archive.URL, false)
	drops := objects["ServiceMonitor"].Spec.Endpoints[0].MetricRelabelings
	if len(drops) == 0 || len(drops[0].SourceLabels) == 0 {
		t.Errorf("the rules that drop series are %v", drops)
	}
	source, err := os.ReadFile("../../docs/deploy/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	job, rules := objects["ServiceMonitor"].Spec.Endpoints[0].Relabelings[0].Replacement, 0
	for _, group := range objects["PrometheusRule"].Spec.Groups {
		for _, r := range group.Rules {
			if rules++; !strings.Contains(r.Expr, `job="`+job+`"`) || strings.Contains(r.Expr, "job=~") {
				t.Errorf("%s does not select just the job %s", r.Expr, job)
			}
		}
	}
	if want := strings.Count(string(source), "- alert:"); rules != want {
		t.Errorf("%d rules, want %d", rules, want)
	}
}

func TestChart_Secrets(t *testing.T) {
	t.Parallel()
	objects := render(t, chartValues+"secrets.yaml")
	c := podSettings(t, objects["StatefulSet"])[0]
	if c.ClientTLS.TrustedCAFile != "" || !c.PeerTLS.ClientCertAuth || !c.InitialRestore.IsSet() {
		t.Errorf("%+v", c)
	}
	checkVerifyJob(t, objects["CronJob"], c.Archive.URL, true)
	if rules := objects["NetworkPolicy"].Spec.Ingress; len(rules) != 1 || len(rules[0].From) != 1 {
		t.Errorf("the policy admits more than the members: %+v", rules)
	}
}

func TestChart_OnlyTheCheckGetsItsOwnKey(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]bool{"verify": true, "statefulset": false} {
		out, err := helm(t, "template", chartDir, open, "--show-only=templates/"+template+".yaml",
			"--set=backup.claim=c,backup.encryptTo={age1x},backup.verify.identitySecret=own-key")
		if err != nil || strings.Contains(out, "own-key") != want || strings.Contains(out, "identity-file") != want {
			t.Errorf("%s: %v; it should have the key: %t\n%s", template, err, want, out)
		}
	}
}

func TestChart_TheCheckMayOutgrowTheFirstVolumeSize(t *testing.T) {
	t.Parallel()
	out, err := helm(t, "template", chartDir, open, "--show-only=templates/verify.yaml", "--set=backup.claim=c")
	if err != nil || !strings.Contains(out, "- {name: scratch, emptyDir: {}}\n") {
		t.Errorf("%v; the scratch volume should have no size limit:\n%s", err, out)
	}
}

func TestChart_UserAndGroups(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"openShift=false": "{true 65532 65532 65532 []}",
		"openShift=true":  "{true    []}",
		"podSecurityContext.runAsUser=1000680000,podSecurityContext.runAsGroup=0": "{true 1000680000 0 65532 []}",
		"podSecurityContext.supplementalGroups=[2000]":                            "{true 65532 65532 65532 [2000]}",
	} {
		pod := render(t, open, "--set-json="+values)["StatefulSet"].Spec.Template.Spec
		if got := fmt.Sprint(pod.SecurityContext); got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

func TestChart_Retention(t *testing.T) {
	t.Parallel()
	for value, hours := range map[string]time.Duration{`0`: 0, `"0"`: 0, `"36h"`: 36, `"1d12h"`: 36, `"2w"`: 336} {
		set := render(t, open, "--set=backup.claim=c", "--set-json=backup.retention="+value)["StatefulSet"]
		if got := podSettings(t, set)[0].Archive.Retention; got != hours*time.Hour {
			t.Errorf("%s is %v", value, got)
		}
	}
}

func TestChart_RefusesMistakes(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"size=0":                            "size",
		"updateStrategy=rolling":            "RollingUpdate",
		"replicas=5":                        "replicas",
		"backup.url=/tmp/backup":            "url",
		"backup.url=s3://id:key@b":          "url",
		"backup.claim=c,restore.moment=90m": "must be latest, a revision",
		"restore.moment=latest":             "need backup.url",
		"backup.claim=c,backup.url=s3://b":  "only one of backup.url",
		"backup.retention=168":              "with a unit",
		"backup.retention=1M":               "with a unit",
		"backup.retension=30d":              "retension",
		"leaderPriorities.m1=10":            "leaderPriorities",
		"backup.verify.schedule=@daily":     "needs backup.url",
		"restore.users=all":                 "users",
		"tls.peerSecret=p":                  "needs tls.secret",
		"monitoring.alerts=true":            "needs monitoring.serviceMonitor",

		"backup.claim=c,restore.moment=2026-12-26 14:02":              "lacks a time zone",
		"tls.secret=s,tls.certManager.issuerRef.name=i":               "only one of tls.secret",
		"backup.claim=c,backup.encryptTo={AGE-SECRET-KEY-1}":          "encryptTo",
		"backup.claim=c,backup.encryptTo={age1x},restore.moment=4711": "needs restore.identitySecret",
	} {
		if out, err := helm(t, "template", chartDir, "--set", values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %v, want %q\n%.500s", values, err, want, out)
		}
	}
}
