// Package rafterr holds the errors of raftactor, which its actors return and package raftactor exports.
package rafterr
