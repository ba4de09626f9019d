//go:build race

package wal

const raceDetector = true // tests run ten times slower
