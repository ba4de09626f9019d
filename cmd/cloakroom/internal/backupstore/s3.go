package backupstore

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// partBytes is the memory of an upload. S3 allows 10,000 parts, so a backup may have 156 GiB. Without a
// size the library would allocate over 500 MiB.
const partBytes = 16 << 20

// bucket is a store in S3.
type bucket struct {
	client       *minio.Client
	name, prefix string
}

func parseS3(text string) (Location, error) {
	name, key, _ := strings.Cut(text, "/")
	prefix, file := path.Split(key)
	if name == "" {
		return Location{}, errors.New("want s3://BUCKET/PREFIX/ or s3://BUCKET/FILE")
	}
	client, err := newS3Client()
	return Location{&bucket{client, name, prefix}, "s3://" + name + "/" + prefix, file}, err
}

// newS3Client reads the usual environment variables, and nothing else. It calls only the endpoint that they name:
// no default one, and no metadata service for credentials.
func newS3Client() (*minio.Client, error) {
	endpoint, err := url.Parse(cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || endpoint.Scheme != "https" && endpoint.Scheme != "http" || endpoint.Host == "" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("set AWS_ENDPOINT_URL to the address of the S3 service, such as https://s3.example.org")
	}
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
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
	return minio.New(endpoint.Host, &minio.Options{Secure: secure, Transport: transport, MaxRetries: 4,
		Region: cmp.Or(os.Getenv("AWS_REGION"), "us-east-1"), Creds: credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN"))})
}

func (b *bucket) failed(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s s3://%s/%s%s: %w", verb, b.name, b.prefix, name, err)
}

// errAborted ends an upload. The library would take io.ErrUnexpectedEOF for the end of the data, and complete it.
var errAborted = errors.New("the upload was aborted")

// abortTimeout is how long an interrupted upload has to delete its parts.
const abortTimeout = 10 * time.Second

func (b *bucket) create(ctx context.Context, name string, write func(io.Writer) error) error {
	_, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode != http.StatusNotFound {
		return b.failed("write", name, cmp.Or(err, fs.ErrExist))
	}
	upload, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(abortTimeout, cancel) })()
	r, w := io.Pipe()
	uploaded := make(chan error, 1)
	go func() { // ends when the pipe is closed
		_, err := b.client.PutObject(upload, b.name, b.prefix+name, r, -1, minio.PutObjectOptions{PartSize: partBytes, ContentType: "application/x-tar", SendContentMd5: true})
		err = b.failed("write", name, err)
		r.CloseWithError(err)
		uploaded <- err
	}()
	if err := write(w); err != nil {
		w.CloseWithError(errAborted)
		<-uploaded
		return err
	}
	w.Close()
	return <-uploaded
}

func (b *bucket) open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	object, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.failed("read", name, err)
	}
	if _, err := object.Stat(); err != nil {
		object.Close()
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			err = fmt.Errorf("%w (a prefix ends with /)", err)
		}
		return nil, b.failed("read", name, err)
	}
	return object, nil
}

func (b *bucket) list(ctx context.Context) (names []string, err error) {
	for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix}) {
		if object.Err != nil {
			return nil, b.failed("list", "", object.Err)
		}
		names = append(names, strings.TrimPrefix(object.Key, b.prefix))
	}
	return names, ctx.Err() // the iterator ends silently with ctx
}

func (b *bucket) remove(ctx context.Context, name string) error {
	return b.failed("delete", name, b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
}
