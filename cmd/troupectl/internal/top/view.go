package top

import (
	"errors"
	"slices"
	"strings"

	"troupe/proto/loadreport"
)

// These constants are the views. A view selects the tables that are shown below the list of members.
const (
	viewOverview = iota
	viewClients
	viewConnections
	viewPrefixes
	viewActors
)

var views = []string{"overview", "clients", "connections", "prefixes", "actors"}

// orders are the figures by which the tables of load can be sorted.
var orders = []struct {
	name string
	// columns is the part of loadLines' format string that prints this figure on a narrow screen.
	columns string
	figure  func(loadreport.Rates) float64
}{
	{"load", "%7[2]s", func(r loadreport.Rates) float64 { return r.Weight }},
	{"calls", "%7[2]s", func(r loadreport.Rates) float64 { return r.Calls }},
	{"bytes", "%10[3]s %10[4]s", func(r loadreport.Rates) float64 { return r.ReceivedBytes + r.SentBytes }},
	{"keys", "%8[5]s", func(r loadreport.Rates) float64 { return r.ScannedKeys }},
	{"wait", "%6[6]s", loadreport.Rates.WaitPerCall},
}

func orderNames() (names []string) {
	for _, o := range orders {
		names = append(names, o.name)
	}
	return names
}

// overviewRows is the number of rows of each load table in the overview. It leaves space for some actors on a screen of
// 24 lines.
const overviewRows = 3

// choice is what the user has chosen to see.
type choice struct {
	view, order int
	// scrolled is the number of rows skipped in the last table.
	scrolled int
}

func choose(view, order string) (choice, error) {
	c := choice{view: slices.Index(views, view), order: slices.Index(orderNames(), order)}
	switch {
	case c.view < 0:
		return c, errors.New("--view must be one of " + strings.Join(views, ", "))
	case c.order < 0:
		return c, errors.New("--sort must be one of " + strings.Join(orderNames(), ", "))
	}
	return c, nil
}

// press updates the choice for one key press, as returned by nextKey.
func (c *choice) press(key string) {
	switch key {
	case "1", "2", "3", "4", "5":
		c.view, c.scrolled = int(key[0]-'1'), 0
	case "\t", "v", keyRight:
		c.view, c.scrolled = (c.view+1)%len(views), 0
	case keyBackTab, keyLeft:
		c.view, c.scrolled = (c.view+len(views)-1)%len(views), 0
	case "s":
		c.order, c.scrolled = (c.order+1)%len(orders), 0
	case "j", keyDown:
		c.scrolled++
	case "k", keyUp:
		c.scrolled = max(c.scrolled-1, 0)
	}
}

// legend returns the text for the title line: the current view and order, and the keys that change them.
func (c *choice) legend() string {
	return "Tab: " + views[c.view] + "  s: by " + orders[c.order].name + "  j/k  q quits"
}

// tables returns the tables of the view. Each is a heading and its rows.
func (f *frame) tables(width int) (tables [][]string) {
	for _, t := range []struct {
		view  int
		title string
		rows  []loadreport.Row
	}{
		{viewPrefixes, "KEY PREFIX", f.Load.Prefixes}, {viewClients, "CLIENT", f.Load.Clients},
		{viewConnections, "CONNECTION", f.Load.Connections},
	} {
		if f.view == t.view {
			return [][]string{f.loadLines(t.title, t.rows, width)}
		}
		if f.view == viewOverview && len(t.rows) > 0 {
			tables = append(tables, f.loadLines(t.title, t.rows[:min(len(t.rows), overviewRows)], width))
		}
	}
	return append(tables, f.actorLines(width))
}
