//go:build linux

package hosts

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

// serveS3 puts SeaweedFS at https://s3.example.org, the address in the CronJob. It returns the path of the certificate.
func (e *engine) serveS3() (certificate string) {
	certificate, key := e.path("s3.pem"), e.path("s3.key")
	e.tool("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=s3",
		"-addext", "subjectAltName=DNS:s3.example.org", "-keyout", key, "-out", certificate)
	target, err := url.Parse(startS3(e.t))
	e.must(err)
	host := e.network.Host("s3")
	listener, err := host.Listen(host.IP + ":443")
	e.must(err)
	proxy := &http.Server{Handler: httputil.NewSingleHostReverseProxy(target)}
	go proxy.ServeTLS(listener, certificate, key) // the cleanup ends it
	e.t.Cleanup(func() { proxy.Close() })
	e.otherNames += host.IP + " s3.example.org\n"
	return certificate
}

// takeBackup sets up the CronJob as the page says, and runs one of its jobs.
func (k *kubelet) takeBackup(r *pageReader) {
	r.copied["/etc/ssl/certs/ca-certificates.crt"] = k.serveS3()
	defer delete(r.copied, "/etc/ssl/certs/ca-certificates.crt")
	delete(r.copied, "FINGERPRINT") // here the word is text of the manifest
	k.write(k.path("home/key-id"), "KEY-ID", 0o600)
	k.write(k.path("home/secret-key"), "SECRET-KEY", 0o600)
	var cronJob struct {
		Spec struct {
			JobTemplate struct {
				Spec struct{ Template struct{ Spec podSpec } }
			}
		}
	}
	const kubectl = "kubectl -n cloakroom "
	r.platform[kubectl+"logs cloakroom-0"] = func() { k.write(k.path("home/cloakroom-0.log"), k.running["cloakroom-0"].Log(), 0o600) }
	r.platform["kubectl apply -f deploy/kubernetes/backup"] = func() { k.decode("backup/cronjob.yaml", &cronJob) }
	r.platform[kubectl+"create job first-backup --from=cronjob/cloakroom-backup"] = func() {
		(&kubelet{engine: k.engine, namespace: k.namespace, pod: cronJob.Spec.JobTemplate.Spec.Template.Spec}).create("backup")
	}
	r.platform[kubectl+"wait --for=condition=complete --timeout=10m job/first-backup"] = func() {
		job := k.running["backup"]
		if code := job.AwaitEnd(k.t, defaultTimeout); code != 0 || !strings.Contains(job.Log(), "s3://backups/cloakroom/cloakroom-") {
			k.t.Fatalf("the job has saved no backup: exit code %d\n%s", code, job.Log())
		}
		k.unplug("backup")
	}
	r.follow("kubernetes", "Backups")
}
