// Package hosts lets tests run a cluster as its users do: as processes of the real program, each
// with its own folder and configuration file. Tests can cut connections, kill or pause processes,
// and fill or freeze disks. Only tests import this package.
//
// [Build] compiles the program, and [NewFleet] creates a cluster on loopback or in the network
// namespaces of a [Network]. [Fleet.Bootstrap] and [Fleet.Join] start its nodes. [Fleet.StartLoad]
// puts them under load, and [Load.Verify] checks afterwards that nothing acknowledged was lost.
//
// Namespaces need root and the program ip. Tests that use them are skipped if either is missing.
// All processes, namespaces and mounts are removed when the test ends.
package hosts
