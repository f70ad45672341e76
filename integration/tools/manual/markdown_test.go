package manual

import (
	"slices"
	"testing"
)

const sample = "# Title\n\n## One\n\n```sh\n# a comment\na\n```\n\n### With `--a-flag`, 3.5\n\n```text\nb\n```\n\n" +
	"```sh\nc\n```\n\n## Two\n\n```sh\nd\n```\n"

func TestCommands_EndAtTheNextHeadingOfTheSameLevel(t *testing.T) {
	for title, want := range map[string][]string{
		"One": {"# a comment\na\n", "c\n"}, "With `--a-flag`, 3.5": {"c\n"}, "Two": {"d\n"}, "a comment": nil,
	} {
		if got := Commands(sample, title); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", title, got, want)
		}
	}
}

func TestAnchors_FollowGitHub(t *testing.T) {
	want := []string{"title", "one", "with---a-flag-35", "two"}
	if got := Anchors(sample); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMissing_IgnoresLineBreaks(t *testing.T) {
	if got := Missing("It may\n  be late.", "may be late", "never"); len(got) != 1 || got[0] != "never" {
		t.Errorf("got %q", got)
	}
}
