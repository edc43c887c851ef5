package io.github.semanode;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.protobuf.ByteString;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Executor;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Checks rules that apply to every class of the client, apart from the generated ones. */
class ClassFilesTest {
    @Test
    void publicApiHasNoTypeOfGrpcOrProtobuf() throws Exception {
        List<String> signatures = new ArrayList<>();
        for (Class<?> type : classes()) {
            if (isPublic(type)) {
                signatures.add(String.valueOf(type.getGenericSuperclass()));
                Stream.of(type.getGenericInterfaces()).map(Type::getTypeName).forEach(signatures::add);
                Stream.of(type.getConstructors())
                        .map(Constructor::toGenericString)
                        .forEach(signatures::add);
                Stream.of(type.getMethods()).map(Method::toGenericString).forEach(signatures::add);
                Stream.of(type.getFields()).map(Field::toGenericString).forEach(signatures::add);
            }
        }
        assertThat(signatures)
                .anyMatch(signature -> signature.contains("NamedLock.acquire()"))
                .noneMatch(signature -> signature.matches(".*(io\\.grpc|com\\.google|semanode\\.internal).*"));
    }

    @Test
    void everyExceptionHasAPublicConstructor() throws Exception {
        assertThat(classes())
                .filteredOn(SemaException.class::isAssignableFrom)
                .isNotEmpty()
                .allMatch(type -> type.getConstructors().length > 0);
    }

    @Test
    void noClassUsesReflection() throws Exception {
        for (Path file : classFiles()) {
            String constants = Files.readString(file, ISO_8859_1);
            boolean loadsByName = constants.contains("(Ljava/lang/String;)Ljava/lang/Class;");
            assertThat(loadsByName || constants.contains("java/lang/reflect/"))
                    .as("%s uses reflection", file.getFileName())
                    .isFalse();
        }
    }

    /** A native image would store such a value when it is built, and every process would share it. */
    @Test
    void noStaticFieldHoldsThreadsOrRandomNumbers() throws Exception {
        List<Class<?>> forbidden = List.of(Thread.class, Executor.class, Random.class, ByteString.class);
        assertThat(classes().stream().flatMap(type -> Stream.of(type.getDeclaredFields())))
                .filteredOn(field -> Modifier.isStatic(field.getModifiers()))
                .isNotEmpty()
                .noneMatch(field -> forbidden.stream().anyMatch(type -> type.isAssignableFrom(field.getType())));
    }

    @Test
    void exactlyTheMethodsThatReturnACopyHaveCheckReturnValue() throws Exception {
        List<Method> methods = classes().stream()
                .flatMap(type -> Stream.of(type.getDeclaredMethods()))
                .toList();
        List<Method> copying =
                methods.stream().filter(ClassFilesTest::returnsCopy).toList();
        assertThat(methods)
                .filteredOn(method -> method.isAnnotationPresent(CheckReturnValue.class))
                .isNotEmpty()
                .containsExactlyInAnyOrderElementsOf(copying);
    }

    /** A public instance method that returns its own type returns a copy, except in the mutable builder. */
    private static boolean returnsCopy(Method method) {
        Class<?> type = method.getDeclaringClass();
        boolean isApi = isPublic(type) && Modifier.isPublic(method.getModifiers());
        boolean isChainable = method.getReturnType() == type && !Modifier.isStatic(method.getModifiers());
        return isApi && isChainable && type != Sema.Builder.class;
    }

    private static boolean isPublic(Class<?> type) {
        Class<?> outer = type.getEnclosingClass();
        boolean reachable = outer == null || isPublic(outer);
        return reachable && Modifier.isPublic(type.getModifiers());
    }

    private static List<Class<?>> classes() throws Exception {
        List<Class<?>> classes = new ArrayList<>();
        for (Path file : classFiles()) {
            String name = "io.github.semanode." + file.getFileName().toString().replace(".class", "");
            classes.add(Class.forName(name, false, Sema.class.getClassLoader()));
        }
        return classes;
    }

    private static List<Path> classFiles() throws Exception {
        Path sema = Path.of(requireNonNull(Sema.class.getResource("Sema.class")).toURI());
        try (Stream<Path> files = Files.list(sema.getParent())) {
            return files.filter(file -> file.toString().endsWith(".class")).toList();
        }
    }
}
