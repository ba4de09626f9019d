package backupstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"cloakroom/internal/wait"
)

const (
	// partBytes is the size of the first parts of an upload; see partSize.
	partBytes = 16 << 20
	// retryTime is how long a request is repeated. A node waits two minutes for the reader of a backup.
	retryTime = time.Minute
	// stallTimeout is how long a connection may transfer nothing before it fails.
	stallTimeout = 30 * time.Second
	// abortTimeout is how long an interrupted upload has to delete its parts.
	abortTimeout = 10 * time.Second
)

// bucket is a store in S3.
type bucket struct {
	client       *minio.Core
	name, prefix string
	id           string // identifies the endpoint
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func parseS3(text string, dial dialFunc) (Location, error) {
	name, key, _ := strings.Cut(text, "/")
	prefix, file := path.Split(key)
	if name == "" {
		return Location{}, errors.New("want s3://BUCKET/PREFIX/ or s3://BUCKET/FILE")
	}
	client, err := newS3Client(dial, name)
	if err != nil {
		return Location{}, err
	}
	host := sha256.Sum256([]byte(client.EndpointURL().Host))
	b := &bucket{client: client, name: name, prefix: prefix, id: bucketIDPrefix + hex.EncodeToString(host[:8])}
	return Location{store: b, folder: "s3://" + name + "/" + prefix, name: file}, nil
}

// newS3Client reads the usual environment variables, and nothing else. It calls only the endpoint that they name:
// no default one, and no metadata service for credentials.
func newS3Client(dial dialFunc, bucket string) (*minio.Core, error) {
	endpoint, err := url.Parse(cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || !isPlainEndpoint(endpoint) {
		return nil, errors.New("set AWS_ENDPOINT_URL to the address of the S3 service, such as https://s3.example.org")
	}
	id := os.Getenv("AWS_ACCESS_KEY_ID")
	secret := os.Getenv("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: no other credentials are looked for")
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	if file := os.Getenv("AWS_CA_BUNDLE"); file != "" && secure {
		text, err := os.ReadFile(file)
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if err != nil || !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, errors.New("AWS_CA_BUNDLE: want a readable file with certificates in PEM")
		}
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return stallConn{conn}, nil
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), s3utils.GetRegionFromURL(*endpoint), "us-east-1")
	// The library pauses for a second at most between attempts, so bucket.do repeats the requests instead.
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Secure:     secure,
		Transport:  transport,
		MaxRetries: 1,
		Region:     region,
		Creds:      credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN")),
	})
	if err != nil || !s3utils.IsAmazonEndpoint(*endpoint) {
		return client, err
	}
	return client, keepEndpoint(client, endpoint, bucket, region)
}

// isPlainEndpoint reports whether u is an HTTP or HTTPS address with neither a user nor a path.
func isPlainEndpoint(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && u.User == nil && strings.Trim(u.Path, "/") == ""
}

// keepEndpoint stops the library from replacing an endpoint of AWS by one from its own table, where every region that
// it lacks is us-east-1. The library leaves only an endpoint for acceleration alone, and refuses that for a bucket with
// a dot in its name.
func keepEndpoint(client *minio.Core, endpoint *url.URL, bucket, region string) error {
	host := endpoint.Host
	if s3utils.GetRegionFromURL(*endpoint) == "" && region != "us-east-1" {
		// The global endpoint does not serve the newer regions.
		host = "s3." + region + ".amazonaws.com"
	}
	if !strings.Contains(bucket, ".") {
		client.SetS3TransferAccelerate(host)
		return nil
	}
	client.SetS3EnableDualstack(strings.Contains(host, ".dualstack."))
	called, err := client.PresignedGetObject(context.Background(), bucket, "a", time.Second, nil) // sends no request
	if err == nil && !strings.Contains(called.Host, cmp.Or(s3utils.GetRegionFromURL(*endpoint), region)) {
		err = fmt.Errorf("at %s, the name of the bucket must not have a dot", host)
	}
	return err
}

// stallConn fails once no read or write has begun for stallTimeout.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if it fails, so does the read
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if it fails, so does the write
	return c.Conn.Write(p)
}

// errNoAnswer is part of the error of a request that has failed for retryTime.
var errNoAnswer = errors.New("the storage has failed for a minute")

// do repeats a request for an object as long as its error is temporary.
func (b *bucket) do(ctx context.Context, verb, name string, request func(key string) error) error {
	end := time.Now().Add(retryTime)
	for pause := time.Second / 4; ; pause = min(2*pause, 8*time.Second) {
		cause := request(b.prefix + name)
		if cause == nil {
			return nil
		}
		code := minio.ToErrorResponse(cause).Code
		var err error
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case code == minio.NoSuchKey:
			err = fs.ErrNotExist
		case !mayPass(cause):
			err = cause
		case time.Now().After(end):
			// The cause is not wrapped, because the hints for a node that does not answer do not fit.
			err = fmt.Errorf("%w: %v", errNoAnswer, cause)
		default:
			if err = wait.For(ctx, pause); err == nil {
				continue
			}
		}
		if code != "" && code != minio.NoSuchKey && !strings.Contains(err.Error(), code) {
			err = fmt.Errorf("%w (%s)", err, code) // the library prints only the message
		}
		return fmt.Errorf("%s s3://%s/%s%s: %w", verb, b.name, b.prefix, name, err)
	}
}

// mayPass reports whether an error is temporary: the server was busy or broken, or the network failed.
// Wrong settings are not.
func mayPass(err error) bool {
	if answer := minio.ToErrorResponse(err); answer.StatusCode != 0 {
		status := answer.StatusCode
		failedLate := status == http.StatusOK // S3 may send that status early, and an error in the body later
		timedOut := status == http.StatusRequestTimeout || answer.Code == "RequestTimeout"
		broken := status >= 500 && status != http.StatusNotImplemented
		return failedLate || timedOut || broken || status == http.StatusTooManyRequests
	}
	lookup, _ := errors.AsType[*net.DNSError](err)
	unknownHost := lookup != nil && lookup.IsNotFound
	badCertificate := errors.As(err, new(*tls.CertificateVerificationError))
	if unknownHost || badCertificate || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	return errors.As(err, new(net.Error)) || errors.Is(err, io.ErrUnexpectedEOF)
}

// create sends the parts itself, because the library refuses a stream of unknown size for Google's endpoint.
func (b *bucket) create(ctx context.Context, name string, write func(io.Writer) error) error {
	u := &upload{bucket: b, ctx: ctx, name: name, buffer: make([]byte, 0, partBytes)}
	err := b.do(ctx, "write", name, func(key string) error {
		// The answer to HEAD would lack the error's code.
		body, _, _, err := b.client.GetObject(ctx, b.name, key, minio.GetObjectOptions{})
		if err == nil {
			body.Close()
			return fs.ErrExist
		}
		if minio.ToErrorResponse(err).StatusCode != http.StatusNotFound {
			return err
		}
		options := minio.PutObjectOptions{ContentType: "application/x-tar"}
		u.id, err = b.client.NewMultipartUpload(ctx, b.name, key, options)
		return err
	})
	if err != nil {
		return err
	}
	marked, err := b.markIfUnlisted(ctx, name)
	if err == nil {
		err = write(u)
	}
	if err == nil {
		err = u.complete()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	if err != nil {
		if abortErr := b.abort(ctx, name, u.id); abortErr != nil {
			return err // the upload's own error is more useful, and its marker must stay
		}
	}
	if marked {
		_ = b.remove(ctx, uploadMarker(name)) // otherwise a later command removes it
	}
	return err
}

// put stores a small object with one request, so that no kill leaves an incomplete upload.
func (b *bucket) put(ctx context.Context, name string, data []byte) error {
	checksum := md5.Sum(data)
	signed := sha256.Sum256(data)
	return b.do(ctx, "write", name, func(key string) error {
		_, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(data), int64(len(data)),
			base64.StdEncoding.EncodeToString(checksum[:]), hex.EncodeToString(signed[:]),
			minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

func (b *bucket) abort(ctx context.Context, name, upload string) error {
	return b.do(ctx, "abort", name, func(key string) error {
		return b.client.AbortMultipartUpload(ctx, b.name, key, upload)
	})
}

// partSize returns the size of the part after so many others. S3 allows 10,000 parts, so the last thousand grow
// from 128 MiB to 2 GiB, and a backup may have 915 GiB. They grow only so late because a part is kept in memory,
// and Cloudflare R2 wants equal parts.
func partSize(before int) int64 {
	if before < 9000 {
		return partBytes
	}
	return 128 << 20 << min((before-9000)/200, 4)
}

// upload writes an object in parts.
type upload struct {
	*bucket
	ctx      context.Context
	name, id string
	buffer   []byte
	parts    []minio.CompletePart
}

func (u *upload) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if int64(len(u.buffer)) == partSize(len(u.parts)) {
			err = u.sendPart()
		}
		more := int(min(int64(len(p)-n), partSize(len(u.parts))-int64(len(u.buffer))))
		u.buffer = append(u.buffer, p[n:n+more]...)
		n += more
	}
	return n, err
}

func (u *upload) sendPart() error {
	checksum := md5.Sum(u.buffer)
	signed := sha256.Sum256(u.buffer)
	options := minio.PutObjectPartOptions{
		Md5Base64:            base64.StdEncoding.EncodeToString(checksum[:]),
		Sha256Hex:            hex.EncodeToString(signed[:]),
		DisableContentSha256: true,
	}
	return u.do(u.ctx, "write", u.name, func(key string) error {
		body := bytes.NewReader(u.buffer)
		part, err := u.client.PutObjectPart(u.ctx, u.bucket.name, key, u.id, len(u.parts)+1, body, body.Size(), options)
		if err != nil {
			return err
		}
		u.parts = append(u.parts, minio.CompletePart{PartNumber: part.PartNumber, ETag: part.ETag})
		u.buffer = u.buffer[:0]
		return nil
	})
}

func (u *upload) complete() error {
	if err := u.sendPart(); err != nil {
		return err
	}
	return u.do(u.ctx, "write", u.name, func(key string) error {
		_, err := u.client.CompleteMultipartUpload(u.ctx, u.bucket.name, key, u.id, u.parts, minio.PutObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
			// An earlier attempt may have succeeded, but lost its answer.
			_, err = u.client.StatObject(u.ctx, u.bucket.name, key, minio.StatObjectOptions{})
		}
		return err
	})
}

func (b *bucket) open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	o := &object{bucket: b, ctx: ctx, name: name}
	err := b.do(ctx, "read", name, o.get)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w (a prefix ends with /)", err)
	}
	return o, err
}

// object reads from S3. After a broken connection, it goes on where it was.
type object struct {
	*bucket
	ctx        context.Context
	name, etag string
	at, size   int64         // size is -1 while it is unknown
	body       io.ReadCloser // is at o.at; nil if no request is open
}

func (o *object) get(key string) error {
	var options minio.GetObjectOptions
	if o.at > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", o.at))
	}
	body, info, header, err := o.client.GetObject(o.ctx, o.bucket.name, key, options)
	if err != nil {
		return err
	}
	if o.at > 0 && (info.ETag != o.etag || header.Get("Content-Range") == "") {
		body.Close()
		return errors.New("the object has changed meanwhile, or the server ignores ranges")
	}
	o.body = body
	if o.at == 0 {
		o.etag = info.ETag
		o.size = info.Size
	}
	return nil
}

func (o *object) Read(p []byte) (n int, err error) {
	if o.at >= o.size && o.size >= 0 {
		return 0, io.EOF
	}
	err = o.do(o.ctx, "read", o.name, func(key string) (err error) {
		if o.body == nil {
			if err := o.get(key); err != nil {
				return err
			}
		}
		n, err = o.body.Read(p)
		if err == io.EOF && o.size < 0 {
			o.size = o.at + int64(n)
			err = nil
		} else if err != nil {
			o.Close()
			err = fmt.Errorf("%w: %v", io.ErrUnexpectedEOF, err)
		}
		if n > 0 {
			return nil
		}
		return err
	})
	o.at += int64(n)
	return n, err
}

// skipBytes is how much Seek reads and drops, to save a request.
const skipBytes = 1 << 20

// Seek goes only forward from the current offset, which is all that a tar reader needs.
func (o *object) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekCurrent || offset < 0 {
		return o.at, errors.ErrUnsupported
	}
	if o.body != nil {
		if offset > skipBytes {
			o.Close()
		} else if _, err := io.CopyN(io.Discard, o.body, offset); err != nil {
			o.Close()
		}
	}
	o.at += offset
	return o.at, nil
}

func (o *object) Close() error {
	if o.body != nil {
		o.body.Close()
		o.body = nil
	}
	return nil
}

func (b *bucket) list(ctx context.Context) ([]string, error) {
	sizes, err := b.sizes(ctx)
	return slices.Sorted(maps.Keys(sizes)), err
}

func (b *bucket) sizes(ctx context.Context) (sizes map[string]int64, err error) {
	err = b.do(ctx, "list", "", func(prefix string) error {
		sizes = map[string]int64{}
		for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix}) {
			if object.Err != nil {
				return object.Err
			}
			sizes[strings.TrimPrefix(object.Key, prefix)] = object.Size
		}
		return ctx.Err() // the iterator ends silently with ctx
	})
	return sizes, err
}

func (b *bucket) remove(ctx context.Context, name string) error {
	return b.do(ctx, "delete", name, func(key string) error {
		return b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	})
}

// keepsVersions reports whether the bucket may still have objects that were deleted. Versioning cannot be turned off,
// only suspended, and that keeps the old versions. Only a bucket that never had it reports no status.
func (b *bucket) keepsVersions(ctx context.Context) (keeps bool, _ error) {
	err := b.do(ctx, "read the versioning of", "", func(string) error {
		versioning, err := b.client.GetBucketVersioning(ctx, b.name)
		keeps = versioning.Status != ""
		return err
	})
	return keeps, err
}
