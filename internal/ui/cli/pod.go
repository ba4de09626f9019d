package cli

import "os"

// InPod reports whether this process runs in a pod of Kubernetes.
func InPod() bool { return os.Getenv("KUBERNETES_SERVICE_HOST") != "" }
