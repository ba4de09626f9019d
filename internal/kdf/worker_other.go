//go:build !linux

package kdf

func prepareWorker(bool) {}
