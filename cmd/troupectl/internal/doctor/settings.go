package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"troupe/cmd/internal/shellword"
	"troupe/proto/etcdversion"
)

const settingInfo = "troupe_setting_info"

// settings returns the known values of the flags that should be equal on all members.
func (m *member) settings() map[string]string {
	settings := map[string]string{}
	for _, s := range m.metrics[settingInfo].GetMetric() {
		settings[label(s, "flag")] = label(s, "value")
	}
	if m.state.quota != 0 {
		settings["quota-backend-bytes"] = strconv.FormatInt(max(m.state.quota, -1), 10)
	}
	if s := m.metrics.find("etcd_server_feature_enabled", "name", "LeaseCheckpoint"); s != nil {
		settings["feature-gates=LeaseCheckpoint"] = strconv.FormatBool(value(s) > 0)
	}
	return settings
}

func (j *diagnosis) configuration() {
	j.priorities()
	j.initialMembers()
	j.otherClusters()
	j.protection()
	j.retention()
	members, flags := j.reachableMembers(), map[string]string{}
	for _, m := range members {
		if m.metrics[settingInfo] == nil && len(j.members) > 1 {
			j.skip(m, "its timeouts, limits, token type and compaction settings are not visible")
		}
		maps.Copy(flags, m.settings())
	}
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		groups := groupBy(members, func(m *member) string { return m.settings()[flag] })
		if len(groups) < 2 {
			continue
		}
		fix := "Choose one value, and restart the other members with it, one at a time."
		switch most := groups[0]; {
		case flag == "quota-backend-bytes": // the most common quota may be smaller than the data
			fix = "Restart the members that have a smaller quota with the largest one, one at a time."
		// The advice names no value for --auth-token, because members do not publish that flag's options.
		case flag != "auth-token" && 2*len(most.members) > len(j.members):
			others := filter(members, func(m *member) bool {
				v := m.settings()[flag]
				return v != "" && v != most.value
			})
			fix = fmt.Sprintf("Restart %s with %s, one member at a time.", names(others),
				shellword.Quote("--"+flag+"="+most.value))
		}
		j.find(warning, nil, fmt.Sprintf("--%s differs: %s", flag, describe(groups)), fix)
	}
}

// retention reports the members that are configured to compact automatically, but never do. In revision mode, a
// retention that is written as a duration is read as its number of nanoseconds. Even "1s" then means a billion
// revisions, which no database can hold.
func (j *diagnosis) retention() {
	idle := filter(j.reachableMembers(), func(m *member) bool {
		settings := m.settings()
		revisions, _ := strconv.ParseInt(settings["auto-compaction-retention"], 10, 64)
		return settings["auto-compaction-mode"] == "revision" && revisions >= int64(time.Second)
	})
	if len(idle) > 0 {
		j.find(warning, nil, fmt.Sprintf("automatic compaction never happens on %s: in revision mode, the retention "+
			"means %s revisions", names(idle), idle[0].settings()["auto-compaction-retention"]),
			"If --auto-compaction-retention is a duration such as 1h, set --auto-compaction-mode=periodic. Otherwise "+
				"give a smaller number of revisions. Restart one member at a time. The first compaction then discards "+
				"the older history.")
	}
}

// release returns the member's program and its version. Without the member's metrics, only the API version is known.
func (m *member) release() string {
	switch {
	case m.isTroupe():
		return "troupe " + label(m.metrics.first("troupe_version"), "version")
	case m.metrics != nil:
		return "etcd " + m.state.version
	}
	return "API " + m.state.version
}

// versions is the check that reports members with different versions. It accepts a mix of one release of troupe and one
// release of etcd, if both have the same minor API version.
func (j *diagnosis) versions() {
	members := filter(j.members, (*member).reachable)
	differ := len(groupBy(members, func(m *member) string { return etcdversion.Short(m.state.version) })) > 1
	for _, program := range groupBy(j.scraped(), func(m *member) string { return strconv.FormatBool(m.isTroupe()) }) {
		differ = differ || len(groupBy(program.members, (*member).release)) > 1
	}
	if differ {
		j.find(warning, nil, "the versions differ: "+describe(groupBy(members, (*member).release)),
			"Finish the upgrade, one member at a time.")
	}
}
