package klog.broker;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses klog's JSON output, so that the jar needs no dependency. The input must be valid. Numbers become Long or Double. */
final class Json {
    private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{}]|[\\w.+-]+");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(....)|(.))");

    private final Matcher tokens;

    private Json(String text) {
        tokens = TOKEN.matcher(text);
    }

    /** Returns the value as the type that the caller expects. */
    static <T> T parse(String text) {
        Json parser = new Json(text);
        return cast(parser.value(parser.next()));
    }

    @SuppressWarnings("unchecked")
    static <T> T cast(Object value) {
        return (T) value;
    }

    private String next() {
        if (!tokens.find()) throw new KlogException("klog printed incomplete JSON", null);
        return tokens.group();
    }

    private Object value(String token) {
        switch (token.charAt(0)) {
            case '{':
                Map<Object, Object> object = new LinkedHashMap<>();
                for (String key = next(); !key.equals("}"); key = next()) object.put(value(key), value(next()));
                return object;
            case '[':
                List<Object> array = new ArrayList<>();
                for (String item = next(); !item.equals("]"); item = next()) array.add(value(item));
                return array;
            case '"':
                return ESCAPE.matcher(token.substring(1, token.length() - 1)).replaceAll(escape -> {
                    if (escape.group(1) != null) return Matcher.quoteReplacement(Character.toString(Integer.parseInt(escape.group(1), 16)));
                    int control = "bfnrt".indexOf(escape.group(2));
                    return Matcher.quoteReplacement(control < 0 ? escape.group(2) : "\b\f\n\r\t".substring(control, control + 1));
                });
            case 'n':
                return null;
            case 't':
            case 'f':
                return Boolean.valueOf(token);
            default:
                return token.matches("-?\\d{1,18}") ? (Object) Long.valueOf(token) : (Object) Double.valueOf(token);
        }
    }
}
