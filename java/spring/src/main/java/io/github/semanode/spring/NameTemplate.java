package io.github.semanode.spring;

import java.lang.reflect.Method;
import java.math.BigInteger;
import java.time.LocalDate;
import java.time.YearMonth;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.jspecify.annotations.Nullable;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.EvaluationException;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.common.LiteralExpression;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.StringLiteral;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;

/**
 * A template for a lock's name. SpEL alone would omit a misspelled variable, and call {@code toString} on any object.
 * The first gives all resources one name, and the second can give one resource a new name in each call.
 */
final class NameTemplate {
    private static final Set<Class<?>> STABLE_TYPES = Set.of(
            String.class,
            Byte.class,
            Short.class,
            Integer.class,
            Long.class,
            BigInteger.class,
            UUID.class,
            LocalDate.class,
            YearMonth.class);

    private static final SpelExpressionParser PARSER = new SpelExpressionParser();
    private static final ParameterNameDiscoverer PARAMETER_NAMES = new DefaultParameterNameDiscoverer();

    private final String text;
    private final List<Expression> parts;

    NameTemplate(String text) {
        if (text.isEmpty()) {
            throw new IllegalArgumentException("a name is empty: give the lock a name");
        }
        this.text = text;
        Expression whole = PARSER.parseExpression(text, ParserContext.TEMPLATE_EXPRESSION);
        parts = whole instanceof CompositeStringExpression composite
                ? List.of(composite.getExpressions())
                : List.of(whole);
    }

    /** Returns the text before the first expression. */
    String constantStart() {
        return parts.getFirst() instanceof LiteralExpression literal ? literal.getValue() : "";
    }

    /** Returns a call's name, or one for each key of a collection, or throws an {@link IllegalArgumentException}. */
    List<String> evaluate(Method method, @Nullable Object[] arguments) {
        var context = new MethodBasedEvaluationContext(null, method, arguments, PARAMETER_NAMES);
        List<String> names = List.of("");
        try {
            for (Expression part : parts) {
                if (part instanceof SpelExpression expression) {
                    requireStableOperands(expression.getAST(), new ExpressionState(context));
                }
                List<String> keys = stableTexts(part.getValue(context));
                names = names.stream()
                        .flatMap(start -> keys.stream().map(start::concat))
                        .toList();
            }
        } catch (IllegalArgumentException | EvaluationException e) {
            String message = "cannot build the lock name \"%s\" of %s: %s".formatted(text, method, e.getMessage());
            throw new IllegalArgumentException(message, e);
        }
        return names;
    }

    /** Applies the rule for keys to each operand of a concatenation, as in {@code #{'account/' + #id}}. */
    private static void requireStableOperands(SpelNode node, ExpressionState state) {
        if (!(node instanceof OpPlus)) {
            return;
        }
        for (int i = 0; i < node.getChildCount(); i++) {
            SpelNode operand = node.getChild(i);
            requireStableOperands(operand, state);
            if (!(operand instanceof StringLiteral)) {
                stableText(operand.getValue(state));
            }
        }
    }

    private static List<String> stableTexts(@Nullable Object value) {
        return value instanceof Collection<?> keys
                ? keys.stream().map(NameTemplate::stableText).toList()
                : List.of(stableText(value));
    }

    private static String stableText(@Nullable Object value) {
        return switch (value) {
            case null ->
                throw new IllegalArgumentException("a key is null: check the argument and the spelling of its"
                        + " parameter, and compile with -parameters");
            case String key when key.isEmpty() -> throw new IllegalArgumentException("a key is an empty string");
            case Enum<?> constant -> constant.name();
            case Object key when STABLE_TYPES.contains(key.getClass()) -> key.toString();
            default ->
                throw new IllegalArgumentException("a " + value.getClass().getName() + " has no stable text: use a"
                        + " string, an integer, a UUID, a LocalDate, a YearMonth or an enum, such as an entity's ID");
        };
    }
}
