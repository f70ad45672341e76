// Package membership tests, with real processes, how members join, leave, hand over leadership and recover from lost
// data. The flag -rounds sets how often the replacement test replaces a member.
package membership
