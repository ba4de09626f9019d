import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;

/** A site for sites_rig_test.go, which describes its pages. */
public final class Site {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Cloakroom CLOAKROOM = new Cloakroom(System.getenv("CLOAKROOM_ADDR"), System.getenv("CLOAKROOM_TOKEN"));

    public static void main(String[] args) throws IOException {
        String[] listen = System.getenv("LISTEN").split(":");
        HttpServer server = HttpServer.create(new InetSocketAddress(listen[0], Integer.parseInt(listen[1])), 128);
        server.setExecutor(Executors.newFixedThreadPool(8));
        server.createContext("/", Site::serve);
        server.start();
    }

    private static void serve(HttpExchange exchange) throws IOException {
        String form = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8).replace("INVALID", "Secret\\ud800");
        var page = JSON.createObjectNode();
        try {
            page.putPOJO("result", result(exchange.getRequestURI().getPath(), JSON.readTree(form)));
        } catch (Cloakroom.Failure failure) {
            var dump = new StringWriter().append(CLOAKROOM.toString());
            failure.printStackTrace(new PrintWriter(dump));
            var error = page.putObject("error");
            error.put("type", failure.type);
            error.putPOJO("fields", failure.fields);
            error.put("pseudonym", failure.pseudonym);
            error.put("dump", dump.toString());
        }
        byte[] body = JSON.writeValueAsBytes(page);
        exchange.sendResponseHeaders(200, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    private static Object result(String path, JsonNode form) {
        String id = form.path("id").textValue();
        return switch (path) {
            case "/about" -> "about";
            case "/names" -> CLOAKROOM.names(list(form.get("ids")), form.path("index").textValue());
            case "/sign-up" -> CLOAKROOM.signUp(map(form.get("fields")), form.path("key").textValue(), pseudonym -> pseudonym);
            case "/claim" -> CLOAKROOM.claim(list(form.get("ids")));
            case "/log-in" -> CLOAKROOM.findByEmail(form.path("email").textValue()).orElse(null);
            case "/read" -> CLOAKROOM.read(id, list(form.get("fields")));
            case "/edit" -> CLOAKROOM.edit(id, form.path("version").textValue(), map(form.get("fields")));
            case "/save-again" -> {
                Cloakroom.Person person = CLOAKROOM.read(id, list(form.get("fields")));
                person.fields().compute("born", (field, text) -> LocalDate.parse((String) text));
                yield CLOAKROOM.edit(id, person.version(), person.fields());
            }
            case "/erase" -> {
                CLOAKROOM.scheduleErasure(id);
                yield null;
            }
            default -> throw new IllegalArgumentException(path);
        };
    }

    private static List<String> list(JsonNode node) {
        return JSON.convertValue(node, new TypeReference<>() {});
    }

    private static Map<String, Object> map(JsonNode node) {
        return JSON.convertValue(node, new TypeReference<>() {});
    }
}
