// Package caretaker is the actor that compacts and defragments automatically, warns before the quota is reached, and
// ends the NOSPACE alarm when there is space again. It reads the published state on a timer and acts through the log.
// The decisions are made by three pure cores: autoCompactor, defragPlanner and quotaWatch.
//
// It also notes when each revision was reached, for people who ask when a key changed: see timeRecorder.
package caretaker
