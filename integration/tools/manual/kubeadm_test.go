package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"
)

// kubeadm skips an upgrade to a tag that is not higher than the running one, and chooses its flags by the tag.
func TestKubeadmTag_IsAboveEveryEtcdThatCanMove(t *testing.T) {
	texts := sources(t)
	tags := regexp.MustCompile(`([\d.]+)-troupe\.\d+\.\d+\.\d+`).FindAllStringSubmatch(texts["docs/kubeadm.md"], -1)
	if len(tags) == 0 {
		t.Fatal("the page names no tag")
	}
	for _, match := range tags {
		tag := semver.New(match[0])
		for _, running := range []string{"3.5.37-0", "3.7.5-0", "3.7.99", "3.7.3-troupe.0.5.0"} {
			if !semver.New(running).LessThan(*tag) {
				t.Errorf("kubeadm would not replace %s with %s", running, tag)
			}
		}
		if !tag.LessThan(*semver.New("3.8.0-0")) {
			t.Errorf("with %s, kubeadm would write flags for an etcd after 3.7", tag)
		}
		if !strings.Contains(texts["integration/campaign/platforms/prepare_test.go"], `"`+match[1]+`-troupe."`) {
			t.Errorf("the platforms tests use another tag than %s", tag)
		}
	}
}
