//go:build long

package packaging

import (
	"crypto/x509"
	"debug/buildinfo"
	"encoding/json"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"troupe/cmd/node"
	"troupe/integration/harness"
)

// image is the unpacked container image.
type image struct {
	root string
	// inside runs a program with the image's root, environment and working directory.
	inside command
	// server is the image's default command.
	server command
}

func unpackImage(t *testing.T) image {
	t.Helper()
	archive := artifact(t, "troupe-VERSION-image-ARCH.tar")
	skipWithout(t, "skopeo", "umoci", "unshare")
	dir := t.TempDir()
	run(t, "skopeo", "copy", "docker-archive:"+archive+":troupe:"+node.Version, "oci:"+dir+"/oci:troupe")
	run(t, "umoci", "unpack", "--rootless", "--image", dir+"/oci:troupe", dir+"/bundle")
	var spec struct {
		Process struct {
			Args, Env []string
			Cwd       string
		}
	}
	must(t, json.Unmarshal([]byte(read(t, dir+"/bundle/config.json")), &spec))
	unshare, err := exec.LookPath("unshare")
	must(t, err)
	root := dir + "/bundle/rootfs"
	inside := command{"env"}.with(spec.Process.Env...).
		with(unshare, "--map-root-user", "--root", root, "--wd", spec.Process.Cwd)
	return image{root, inside, inside.with(spec.Process.Args...)}
}

func TestInstall_Image(t *testing.T) {
	img := unpackImage(t)
	ctl := img.inside.with("troupectl")
	// kubeadm looks for etcd on the PATH; etcd-operator uses the full path.
	for _, name := range []string{"troupe", "etcd", "/usr/local/bin/etcd"} {
		checkVersions(t, img.inside.with(name), ctl)
	}
	checkCluster(t, img.server, ctl)
}

func TestInstall_ImageProbesBacksUpAndRestoresWithEtcdsTools(t *testing.T) {
	img := unpackImage(t)
	client, peer := "http://"+harness.FreeAddress(t), "http://"+harness.FreeAddress(t)
	member := img.server.with("--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer)
	etcdctl := img.inside.with("etcdctl", "--dial-timeout=1m")

	stop := serve(t, member.with("--data-dir", "/var/etcd/data"))
	contains(t, etcdctl.run(t, "--endpoints", client, "--command-timeout=1m", "endpoint", "health"), "is healthy")
	put(t, etcdctl, client)
	etcdctl.run(t, "--endpoints", client, "snapshot", "save", "/var/lib/etcd/backup.db")
	stop()

	img.inside.run(t, "etcdutl", "snapshot", "restore", "/var/lib/etcd/backup.db", "--data-dir", "/var/lib/etcd/restored")
	serve(t, member.with("--data-dir", "/var/lib/etcd/restored"))
	get(t, etcdctl, client)
}

func TestInstall_ImageHasTheLicenceOfEveryModule(t *testing.T) {
	img := unpackImage(t)
	for program, file := range map[string]string{"etcdctl": "etcd/LICENSES", "etcdutl": "etcd/LICENSES",
		"troupe": "troupe/THIRD-PARTY-LICENSES", "troupectl": "troupe/THIRD-PARTY-LICENSES"} {
		info, err := buildinfo.ReadFile(filepath.Join(img.root, "usr/local/bin", program))
		must(t, err)
		contains(t, info.String(), "CGO_ENABLED=0")
		contains(t, info.String(), "GOARCH="+runtime.GOARCH)
		licences := read(t, filepath.Join(img.root, "usr/share/doc", file))
		for _, module := range append(info.Deps, &info.Main) {
			if module.Path != "troupe" && !strings.Contains(licences, "==== "+module.Path+": ") {
				t.Errorf("%s lacks the licence of %s, which is part of %s", file, module.Path, program)
			}
		}
	}
	contains(t, read(t, img.root+"/usr/share/doc/ca-certificates/LICENSES"), "Mozilla Public License")
}

func TestInstall_ImageHasCARootsUsersAndDirectories(t *testing.T) {
	img := unpackImage(t)
	var subjects []string
	// The first path that crypto/x509 tries on Linux.
	rest := []byte(read(t, img.root+"/etc/ssl/certs/ca-certificates.crt"))
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		root, err := x509.ParseCertificate(block.Bytes)
		must(t, err)
		subjects = append(subjects, root.Subject.CommonName)
	}
	contains(t, strings.Join(subjects, "\n"), "ISRG Root X1")
	contains(t, read(t, img.root+"/etc/passwd"), "nonroot:x:65532:65532:")
	for _, dir := range []string{"/tmp", "/var/etcd", "/var/lib/etcd"} {
		_, err := os.ReadDir(img.root + dir)
		must(t, err)
	}
}
