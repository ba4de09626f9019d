// Copy this file into your site, and add your package. docs/use/php-ruby-java.md explains it. It needs Java 17 and Jackson 2.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.time.temporal.Temporal;
import java.util.Collection;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.regex.Pattern;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Calls Cloakroom through the proxy beside the site. Threads should share one. No error and no log line holds a value or the token. */
public final class Cloakroom {
    private static final Duration PAGE = Duration.ofSeconds(1);
    private static final Duration CALL = Duration.ofSeconds(13); // lets the proxy try a second node
    private static final Duration ERASE = Duration.ofSeconds(45);
    private static final Pattern PSEUDONYM = Pattern.compile("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");
    private static final System.Logger LOG = System.getLogger(Cloakroom.class.getName());
    private static final ObjectMapper JSON = new ObjectMapper()
            .enable(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS) // equal forms must give equal bytes
            .registerModule(new SimpleModule().addSerializer(Temporal.class, ToStringSerializer.instance)); // a LocalDate as 1984-03-07

    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).build();
    private final URI url;
    private final String token;

    public Cloakroom(String url, String token) {
        this.url = URI.create(url);
        this.token = token.strip();
    }

    /** Returns a name or a label for each id, within a second. With the index of an edit, and not null, it sees that edit. */
    public Map<String, String> names(Collection<String> ids, String index) {
        long deadline = after(PAGE);
        var headers = new HashMap<>(Map.of("Cloakroom-Page", "true"));
        if (index != null && !index.isEmpty()) {
            headers.put("Cloakroom-Index", index);
        }
        var names = new LinkedHashMap<String, String>();
        ids.forEach(id -> names.put(id, isPseudonym(id) ? "Customer " + id.substring(0, 4).toLowerCase(Locale.ROOT) : "Customer"));
        List<String> valid = names.keySet().stream().filter(Cloakroom::isPseudonym).toList();
        try {
            for (int from = 0; from < valid.size(); from += 1000) {
                List<String> chunk = valid.subList(from, Math.min(from + 1000, valid.size()));
                String body = encode(Map.of("ids", chunk, "fields", List.of("display_name"), "partial", true, "partial_budget", true));
                JsonNode answer = call("POST", "/v1/resolve", body, headers, deadline, 1).json();
                if (!answer.path("over_budget").isEmpty()) {
                    LOG.log(System.Logger.Level.WARNING, "Cloakroom: showing labels: budget");
                }
                JsonNode people = answer.path("subjects");
                chunk.forEach(id -> names.put(id, people.path(id).path("display_name").asText(names.get(id))));
            }
        } catch (Failure failure) {
            LOG.log(System.Logger.Level.WARNING, "Cloakroom: showing labels: " + failure.type);
        }
        return names;
    }

    /**
     * Stores a person, and returns what commit returns for their pseudonym. The key is random for each rendered form.
     * Commit stores the row, and may run twice with one pseudonym.
     */
    public <R> R signUp(Map<String, ?> fields, String key, Function<String, R> commit) {
        if (key == null || key.length() < 16) {
            throw new Failure("short-key");
        }
        String body = encode(Map.of("fields", fields, "provisional", true));
        String id = call("POST", "/v1/subjects", body, Map.of("Idempotency-Key", hmac(key, body))).json().get("id").asText();
        R row = commit.apply(id);
        Map<String, List<String>> lists;
        try {
            lists = claim(List.of(id));
        } catch (Failure failure) {
            throw new Failure(failure.type, List.of(), id);
        }
        if (lists.get("claimed").contains(id)) {
            return row;
        }
        if (lists.get("value_taken").contains(id)) {
            throw new Failure("value-taken", List.of("email"), id);
        }
        throw new Failure(lists.get("missing").contains(id) ? "not-found" : "unavailable", List.of(), id);
    }

    /** Keeps up to 1,000 provisional people. Returns the lists claimed, value_taken, missing and unavailable. */
    public Map<String, List<String>> claim(Collection<String> ids) {
        if (ids.isEmpty()) {
            return Map.of("claimed", List.of(), "value_taken", List.of(), "missing", List.of(), "unavailable", List.of());
        }
        JsonNode lists = call("POST", "/v1/subjects/claim", encode(Map.of("ids", ids)), Map.of()).json();
        return JSON.convertValue(lists, new TypeReference<>() {});
    }

    /** Returns the pseudonym that has this address, or nothing if nobody has it. An outage throws. */
    public Optional<String> findByEmail(String email) {
        if (email == null || email.isBlank()) {
            return Optional.empty();
        }
        String body = encode(Map.of("field", "email", "equals", email));
        var headers = Map.of("Cloakroom-Purpose", "login", "Cloakroom-Consistency", "linearizable");
        JsonNode found = call("POST", "/v1/search", body, headers).json();
        JsonNode ids = found.path("ids");
        if (ids.isEmpty() && !found.path("complete").asBoolean()) {
            throw new Failure("unavailable");
        }
        if (ids.size() > 1) {
            throw new Failure("ambiguous");
        }
        return Optional.ofNullable(ids.path(0).textValue());
    }

    /** Reads a person for an edit form. An empty field is null. A withheld field is left out, because it may have a value. */
    public Person read(String id, List<String> fields) {
        String path = path(id) + "?fields=" + URLEncoder.encode(String.join(",", fields), UTF_8);
        Answer answer = call("GET", path, "", Map.of("Cloakroom-Consistency", "linearizable"));
        List<String> withheld = List.of(answer.headers().firstValue("Cloakroom-Withheld").orElse("").split(","));
        Map<String, Object> values = JSON.convertValue(answer.json().get("fields"), new TypeReference<>() {});
        if (!withheld.contains("*")) {
            fields.stream().filter(field -> !withheld.contains(field)).forEach(field -> values.putIfAbsent(field, null));
        }
        return new Person(answer.json().get("version").asText(), values);
    }

    /** Stores the changed fields, with null for a cleared one. Returns the index for the next page, or null if nothing changed. */
    public String edit(String id, String version, Map<String, ?> changes) {
        if (changes.isEmpty()) {
            return null;
        }
        var headers = Map.of("If-Match", '"' + version + '"', "Idempotency-Key", UUID.randomUUID().toString());
        return call("PATCH", path(id), encode(Map.of("fields", changes)), headers).headers().firstValue("Cloakroom-Index").orElse(null);
    }

    /** Hides the person now, and erases them after the delay. It can take 30 seconds after a node has died. */
    public void scheduleErasure(String id) {
        call("POST", path(id) + "/erasure", "", Map.of(), after(ERASE), 2);
    }

    private Answer call(String method, String path, String body, Map<String, String> headers) {
        return call(method, path, body, headers, after(CALL), 2);
    }

    // Only a broken connection or a 504 is tried again. After a 503, the proxy has tried the nodes, and waiting would hold a worker.
    private Answer call(String method, String path, String body, Map<String, String> headers, long deadline, int attempts) {
        var request = HttpRequest.newBuilder(url.resolve(path)).method(method, HttpRequest.BodyPublishers.ofString(body));
        try {
            request.headers("Authorization", "Bearer " + token, "Content-Type", "application/json");
            request.header("Cloakroom-Purpose", "display"); // under a grant with purposes, writes need one too
            headers.forEach(request::setHeader);
        } catch (IllegalArgumentException quotesTheHeader) {
            throw new Failure("malformed");
        }
        for (int attempt = 0; attempt < attempts && deadline - System.nanoTime() > 0; attempt++) {
            var pending = http.sendAsync(request.build(), HttpResponse.BodyHandlers.ofByteArray());
            try {
                // The request's own timeout would not cover the answer's body.
                var response = pending.get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
                if (response.statusCode() != 504) {
                    return decode(response);
                }
            } catch (ExecutionException | TimeoutException broken) {
                pending.cancel(true);
            } catch (InterruptedException interrupted) {
                pending.cancel(true);
                Thread.currentThread().interrupt();
                break;
            }
        }
        throw new Failure("unavailable");
    }

    private static Answer decode(HttpResponse<byte[]> response) {
        int status = response.statusCode();
        JsonNode json;
        try {
            json = JSON.readTree(response.body());
        } catch (IOException quotesTheAnswer) {
            json = JSON.missingNode();
        }
        if (status < 300 && json.isObject()) {
            return new Answer(json, response.headers());
        }
        String type = json.path("type").asText();
        if (type.startsWith("/problems/")) {
            throw new Failure(type.substring("/problems/".length()), json.path("faults").findValuesAsText("field"), null);
        }
        throw new Failure(status < 300 || status >= 500 ? "unavailable" : "status-" + status);
    }

    private static String encode(Map<String, ?> body) {
        try {
            String text = JSON.writeValueAsString(body);
            if (!UTF_8.newEncoder().canEncode(text)) {
                throw new Failure("invalid-utf8");
            }
            return text;
        } catch (IOException mayQuoteAValue) {
            throw new Failure("malformed");
        }
    }

    private static String hmac(String key, String body) {
        try {
            Mac mac = Mac.getInstance("HmacSHA256");
            mac.init(new SecretKeySpec(key.getBytes(UTF_8), "HmacSHA256"));
            return HexFormat.of().formatHex(mac.doFinal(body.getBytes(UTF_8)));
        } catch (GeneralSecurityException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    private static String path(String id) {
        if (!isPseudonym(id)) {
            throw new Failure("malformed-id");
        }
        return "/v1/subjects/" + id;
    }

    private static boolean isPseudonym(String id) {
        return id != null && PSEUDONYM.matcher(id).matches();
    }

    private static long after(Duration time) {
        return System.nanoTime() + time.toNanos();
    }

    private record Answer(JsonNode json, HttpHeaders headers) {}

    /** What an edit form shows. */
    public record Person(String version, Map<String, Object> fields) {
        @Override
        public String toString() {
            return "Person" + fields.keySet();
        }
    }

    /** A failed call. The visitor must correct its fields. It has a pseudonym if a sign-up failed after its row was committed. */
    @SuppressWarnings("serial")
    public static final class Failure extends RuntimeException {
        public final String type;
        public final List<String> fields;
        public final String pseudonym;

        Failure(String type) {
            this(type, List.of(), null);
        }

        Failure(String type, List<String> fields, String pseudonym) {
            super("Cloakroom: " + type);
            this.type = type;
            this.fields = fields;
            this.pseudonym = pseudonym;
        }
    }
}
