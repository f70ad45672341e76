package changes

import (
	"fmt"
	"strings"

	"troupe/cmd/internal/shellword"
	"troupe/cmd/troupectl/internal/cli"
)

// Gaps returns a sentence for the user about each reason why the summary is incomplete.
func (s *Summary) Gaps() (sentences []string) {
	if s.Compacted != 0 {
		sentences = append(sentences, fmt.Sprintf("The history before revision %d is compacted, so "+
			"deletions and the number of changes before then are unknown. "+
			`With a continuous backup, "troupectl backup log PREFIX" lists them.`, s.Compacted))
	}
	if s.Unexamined != "" {
		sentences = append(sentences, fmt.Sprintf("Keys from %.200q on may be missing if they last changed before "+
			"then: %s.", s.Unexamined, cli.Text(s.Stopped.Error())))
	}
	if s.Dropped != 0 {
		sentences = append(sentences, fmt.Sprintf("Too many keys have changed, so changes up to revision %d are "+
			"left out. Choose a longer prefix.", s.Dropped))
	}
	return sentences
}

// RevertCommand returns the troupectl command that restores a key to its state just before the given revision. It
// returns "" for a key that contains a NUL byte, because a shell would drop that byte, and the command would then
// revert another key.
func RevertCommand(e *cli.Env, key string, revision int64) string {
	switch {
	case strings.Contains(key, "\x00"):
		return ""
	case strings.HasPrefix(key, "-"):
		return e.CommandLine(fmt.Sprint("revert --to-revision=", revision-1)) + " -- " + shellword.Quote(key)
	}
	return e.CommandLine(fmt.Sprintf("revert %s --to-revision=%d", shellword.Quote(key), revision-1))
}

// RevertCaution returns a warning to show with the revert command for a Kubernetes key, and "" for any other key.
func RevertCaution(key string) string {
	if !strings.HasPrefix(key, "/registry/") {
		return ""
	}
	return `Before you revert Kubernetes' keys, read "Undo a deleted namespace" in docs/kubeadm.md.`
}
