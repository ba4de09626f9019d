<?php

// Copy this file into your site. docs/use/php-ruby-java.md explains it. It needs PHP 8.2 with curl.

declare(strict_types=1);

namespace App;

use ArrayObject;
use SensitiveParameter;
use SensitiveParameterValue;

/** Calls Cloakroom through the proxy beside the site. No error and no log line holds a value or the token. */
final class Cloakroom
{
    private const PAGE_SECONDS = 1;
    private const CALL_SECONDS = 13; // lets the proxy try a second node
    private const ERASE_SECONDS = 45;
    private const PSEUDONYM = '/\A[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\z/i';

    private readonly SensitiveParameterValue $token;

    public function __construct(private readonly string $url, #[SensitiveParameter] string $token)
    {
        $this->token = new SensitiveParameterValue(trim($token));
    }

    /**
     * Returns a name or a label for each id, within a second. With the index of an edit, it sees that edit.
     * @param array<?string> $ids
     * @return array<string, string>
     */
    public function names(array $ids, ?string $index = null): array
    {
        $deadline = self::now() + self::PAGE_SECONDS;
        $headers = array_filter(['Cloakroom-Page' => 'true', 'Cloakroom-Index' => $index]);
        $people = [];
        try {
            foreach (array_chunk(array_unique(preg_grep(self::PSEUDONYM, $ids)), 1000) as $chunk) {
                $body = self::encode(['ids' => $chunk, 'fields' => ['display_name'], 'partial' => true, 'partial_budget' => true]);
                [$answer] = $this->call('POST', '/v1/resolve', $body, $headers, $deadline, attempts: 1);
                $people += $answer['subjects'];
                if (!empty($answer['over_budget'])) {
                    error_log('Cloakroom: showing labels: budget');
                }
            }
        } catch (CloakroomError $error) {
            error_log("Cloakroom: showing labels: $error->type");
        }
        $names = [];
        foreach (array_map(strval(...), $ids) as $id) {
            $label = preg_match(self::PSEUDONYM, $id) ? 'Customer ' . strtolower(substr($id, 0, 4)) : 'Customer';
            $names[$id] = $people[$id]['display_name'] ?? $label;
        }
        return $names;
    }

    /**
     * Stores a person, and returns what $commit returns for their pseudonym. $key is random for each rendered form.
     * @template Row
     * @param array<string, mixed> $fields
     * @param callable(string): Row $commit stores the row, and may run twice with one pseudonym
     * @return Row
     */
    public function signUp(
        #[SensitiveParameter] array $fields,
        #[SensitiveParameter] string $key,
        #[SensitiveParameter] callable $commit,
    ): mixed {
        if (strlen($key) < 16) {
            throw new CloakroomError('short-key');
        }
        ksort($fields); // equal forms must give equal bytes
        $body = self::encode(['fields' => (object) $fields, 'provisional' => true]);
        [['id' => $id]] = $this->call('POST', '/v1/subjects', $body, ['Idempotency-Key' => hash_hmac('sha256', $body, $key)]);
        $row = $commit($id);
        try {
            $lists = $this->claim([$id]);
        } catch (CloakroomError $error) {
            throw new CloakroomError($error->type, [], $id);
        }
        return match ([$id]) {
            $lists['claimed'] => $row,
            $lists['value_taken'] => throw new CloakroomError('value-taken', ['email'], $id),
            $lists['missing'] => throw new CloakroomError('not-found', [], $id),
            default => throw new CloakroomError('unavailable', [], $id),
        };
    }

    /**
     * Keeps up to 1,000 provisional people. Returns the lists claimed, value_taken, missing and unavailable.
     * @param array<string> $ids
     * @return array<string, list<string>>
     */
    public function claim(array $ids): array
    {
        if ($ids === []) {
            return ['claimed' => [], 'value_taken' => [], 'missing' => [], 'unavailable' => []];
        }
        return $this->call('POST', '/v1/subjects/claim', self::encode(['ids' => array_values($ids)]))[0];
    }

    /** Returns the pseudonym that has this address, or null if nobody has it. An outage throws. */
    public function findByEmail(#[SensitiveParameter] string $email): ?string
    {
        if (trim($email) === '') {
            return null;
        }
        $body = self::encode(['field' => 'email', 'equals' => $email]);
        [$found] = $this->call('POST', '/v1/search', $body, ['Cloakroom-Purpose' => 'login', 'Cloakroom-Consistency' => 'linearizable']);
        return match (count($found['ids'])) {
            0 => $found['complete'] ? null : throw new CloakroomError('unavailable'),
            1 => $found['ids'][0],
            default => throw new CloakroomError('ambiguous'),
        };
    }

    /**
     * Reads a person for an edit form. An empty field is null. A withheld field is left out, because it may have a value.
     * @param list<string> $fields
     * @return array{version: string, fields: array<string, mixed>}
     */
    public function read(string $id, array $fields): array
    {
        $path = self::path($id) . '?fields=' . implode(',', array_map(rawurlencode(...), $fields));
        [$person, $received, $text] = $this->call('GET', $path, null, ['Cloakroom-Consistency' => 'linearizable']);
        $withheld = explode(',', $received['cloakroom-withheld'] ?? '');
        $visible = in_array('*', $withheld, true) ? [] : array_diff($fields, $withheld);
        $values = (array) (json_decode($text)->fields ?? $person['fields']); // PHP has no object for a key that begins with \0
        return ['version' => $person['version'], 'fields' => array_map(self::toArrays(...), $values) + array_fill_keys($visible, null)];
    }

    /**
     * Stores the changed fields, with null for a cleared one. Returns the index for the next page, or null if nothing changed.
     * @param array<string, mixed> $changes
     */
    public function edit(string $id, string $version, #[SensitiveParameter] array $changes): ?string
    {
        if ($changes === []) {
            return null;
        }
        $headers = ['If-Match' => "\"$version\"", 'Idempotency-Key' => bin2hex(random_bytes(16))];
        [, $received] = $this->call('PATCH', self::path($id), self::encode(['fields' => $changes]), $headers);
        return $received['cloakroom-index'] ?? null;
    }

    /** Hides the person now, and erases them after the delay. It can take 30 seconds after a node has died. */
    public function scheduleErasure(string $id): void
    {
        $this->call('POST', self::path($id) . '/erasure', '', [], self::now() + self::ERASE_SECONDS);
    }

    /**
     * Only a broken connection or a 504 is tried again. After a 503, the proxy has tried the nodes, and waiting would hold a worker.
     * @param array<string, string> $headers
     * @return array{array<string, mixed>, array<string, string>, string} the answer, its headers and its text
     */
    private function call(
        string $method,
        string $path,
        #[SensitiveParameter] ?string $body,
        #[SensitiveParameter] array $headers = [],
        ?float $deadline = null,
        int $attempts = 2,
    ): array {
        $deadline ??= self::now() + self::CALL_SECONDS;
        $headers += ['Authorization' => 'Bearer ' . $this->token->getValue(), 'Content-Type' => 'application/json'];
        $headers += ['Cloakroom-Purpose' => 'display']; // under a grant with purposes, writes need one too
        if (preg_grep('/[^ -~]/', $headers)) {
            throw new CloakroomError('malformed');
        }
        $lines = array_map(fn (string $name): string => "$name: $headers[$name]", array_keys($headers));
        $received = [];
        $curl = curl_init(rtrim($this->url, '/') . $path);
        curl_setopt_array($curl, [
            CURLOPT_CUSTOMREQUEST => $method,
            CURLOPT_HTTPHEADER => $lines,
            CURLOPT_PROXY => '', // ignores http_proxy
            CURLOPT_RETURNTRANSFER => true,
            CURLOPT_HEADERFUNCTION => function (\CurlHandle $curl, string $line) use (&$received): int {
                [$name, $value] = explode(':', $line, 2) + ['', ''];
                $received[strtolower($name)] = trim($value);
                return strlen($line);
            },
        ]);
        if ($body !== null) {
            curl_setopt($curl, CURLOPT_POSTFIELDS, $body);
        }
        for ($attempt = 0; $attempt < $attempts && ($left = $deadline - self::now()) > 0; $attempt++) {
            curl_setopt($curl, CURLOPT_TIMEOUT_MS, (int) ceil($left * 1000));
            $text = curl_exec($curl);
            $status = curl_getinfo($curl, CURLINFO_RESPONSE_CODE);
            if ($text !== false && $status !== 504) {
                return [self::decode($status, $text), $received, $text];
            }
        }
        throw new CloakroomError('unavailable');
    }

    /** @return array<string, mixed> */
    private static function decode(int $status, #[SensitiveParameter] string $text): array
    {
        $answer = json_decode($text, true);
        if ($status < 300 && is_array($answer)) {
            return $answer;
        }
        if (is_string($answer['type'] ?? null) && str_starts_with($answer['type'], '/problems/')) {
            throw new CloakroomError(basename($answer['type']), array_column($answer['faults'] ?? [], 'field'));
        }
        throw new CloakroomError($status < 300 || $status >= 500 ? 'unavailable' : "status-$status");
    }

    /** Turns JSON's objects into arrays. One that would then be stored as a list, such as {}, becomes an ArrayObject. */
    private static function toArrays(#[SensitiveParameter] mixed $value): mixed
    {
        if (!is_array($value) && !is_object($value)) {
            return $value;
        }
        $members = array_map(self::toArrays(...), (array) $value);
        return is_object($value) && array_is_list($members) ? new ArrayObject($members) : $members;
    }

    /** @param array<string, mixed> $body */
    private static function encode(#[SensitiveParameter] array $body): string
    {
        return json_encode($body, JSON_PRESERVE_ZERO_FRACTION)
            ?: throw new CloakroomError(json_last_error() === JSON_ERROR_UTF8 ? 'invalid-utf8' : 'malformed');
    }

    private static function path(string $id): string
    {
        return preg_match(self::PSEUDONYM, $id) ? "/v1/subjects/$id" : throw new CloakroomError('malformed-id');
    }

    private static function now(): float
    {
        return hrtime(true) / 1e9;
    }
}

/** A failed call. It has a pseudonym if a sign-up failed after its row was committed. */
final class CloakroomError extends \RuntimeException
{
    /** @param list<string> $fields the fields that the visitor must correct */
    public function __construct(public readonly string $type, public readonly array $fields = [], public readonly ?string $pseudonym = null)
    {
        parent::__construct("Cloakroom: $type");
    }
}
