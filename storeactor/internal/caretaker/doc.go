// Package caretaker is the actor that compacts automatically, warns before the quota is reached, and ends the NOSPACE
// alarm when there is space again. It reads the published state on a timer and acts through the log. The decisions are
// made by two pure cores, autoCompactor and quotaWatch.
package caretaker
