// Package charttest helps the tests of the Helm chart: it finds Helm, and reads pods as a kubelet does.
package charttest

import (
	"context"
	"os/exec"
	"regexp"
	"strings"

	"troupe/cmd/internal/condatest"
)

// Helm returns the path of helm. If that is not on PATH, micromamba installs it into the user's cache directory.
func Helm(ctx context.Context) (string, error) {
	if path, err := exec.LookPath("helm"); err == nil {
		return path, nil
	}
	return condatest.Install(ctx, "troupe-helm", "kubernetes-helm", "helm")
}

// PodSpec holds the fields of a pod that the tests act on.
type PodSpec struct {
	Hostname, Subdomain, NodeName string
	Containers                    []Container
	Volumes                       []Volume
}

// Volume is a Secret or a claim.
type Volume struct {
	Name   string
	Secret struct {
		SecretName string
		Optional   bool
	}
	PersistentVolumeClaim struct{ ClaimName string }
}

// Container is a container of a pod.
type Container struct {
	Image         string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe Probe
}

// Probe is an HTTP request to a named port, or a command.
type Probe struct {
	HTTPGet                                         struct{ Path, Port string }
	Exec                                            struct{ Command []string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

var reference = regexp.MustCompile(`\$\(\w+\)`)

// Expand returns the container's arguments and environment in a pod. secret returns a value of a Secret.
func (c Container) Expand(pod string, secret func(name, key string) string) (args, environ []string) {
	values := map[string]string{}
	expand := func(text string) string {
		return reference.ReplaceAllStringFunc(text, func(match string) string {
			if value, ok := values[strings.Trim(match, "$()")]; ok {
				return value
			}
			return match
		})
	}
	for _, v := range c.Env {
		switch from := v.ValueFrom; {
		case from.FieldRef.FieldPath == "metadata.name":
			values[v.Name] = pod
		case from.SecretKeyRef.Name != "":
			values[v.Name] = secret(from.SecretKeyRef.Name, from.SecretKeyRef.Key)
		default:
			values[v.Name] = expand(v.Value)
		}
		environ = append(environ, v.Name+"="+values[v.Name])
	}
	for _, arg := range c.Args {
		args = append(args, expand(arg))
	}
	return args, environ
}
