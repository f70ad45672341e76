package top

import (
	"regexp"
	"strings"
	"testing"
	"unicode"
)

func TestFrame_RanksEscapesAndFits(t *testing.T) {
	const hostile = "\x1b]0;x\a\n\t\u009b\u202e\xff"
	f := frame{Warning: hostile, Members: []member{
		{Name: "a", actors: []actor{{Name: "5"}, {Name: "4", Fill: 0.2}, {Name: "2", Condition: "full", Fill: 7}}},
		{Name: hostile, Detail: hostile, actors: []actor{{Name: "3", Condition: "strained", Fill: -1},
			{Name: "1" + hostile, Condition: "stuck", BusySeconds: 2, BusyWith: hostile}}},
	}}
	f.rank()
	var order string
	for _, a := range f.Actors {
		order += a.Name[:1]
	}
	if order != "12345" {
		t.Errorf("order %s", order)
	}
	style, move := regexp.MustCompile(`\x1b\[\d*m`), regexp.MustCompile(`\x1b\[\d+H\x1b\[K`)
	for _, width := range []int{1, 40, 300} {
		for height := 1; height < 15; height++ {
			rows := move.Split(style.ReplaceAllString(paint("title", &f, width, height, true), ""), -1)[1:]
			for _, row := range rows {
				if len(rows) != height || len(row) > width ||
					strings.ContainsFunc(row, func(r rune) bool { return !unicode.IsPrint(r) }) {
					t.Fatalf("%dx%d: %q", width, height, rows)
				}
			}
		}
	}
}
