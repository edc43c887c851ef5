package io.github.semanode;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.protobuf.ByteString;
import java.io.File;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Executor;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.NullMarked;
import org.junit.jupiter.api.Test;

/** Checks rules that apply to every class of the client, apart from the generated ones. */
class ClassFilesTest {
    private static final String API = "io.github.semanode";
    private static final String RPC = API + ".internal.rpc";
    private static final String CONFIG = API + ".internal.config";
    private static final String RUNTIME = API + ".internal.runtime";
    private static final String GENERATED = API + ".internal.proto";

    /** Each package may use itself and those after it. */
    private static final List<String> LAYERS = List.of(API, RPC, CONFIG, RUNTIME, GENERATED);

    private static final Pattern CLASS_OF_CLIENT = Pattern.compile("io/github/semanode/[\\w/-]+");

    @Test
    void everyPackageIsALayerAndNullMarked() throws Exception {
        assertThat(classes().stream().map(Class::getPackage).distinct())
                .allMatch(layer -> layer.isAnnotationPresent(NullMarked.class))
                .map(Package::getName)
                .containsExactlyInAnyOrder(API, RPC, CONFIG, RUNTIME);
    }

    @Test
    void packagesUseOnlyLowerLayersAndExceptions() throws Exception {
        for (Path file : classFiles()) {
            Class<?> user = classOf(file);
            assertThat(classesUsedBy(file))
                    .as("the classes of higher layers that %s uses", user.getName())
                    .filteredOn(used -> layerOf(used) < layerOf(user))
                    .allMatch(SemaException.class::isAssignableFrom, "is an exception");
        }
    }

    @Test
    void publicApiHasNoInternalTypeNorOneOfGrpcOrProtobuf() throws Exception {
        List<String> signatures = new ArrayList<>();
        for (Class<?> type : classes()) {
            if (isApi(type)) {
                signatures.add(String.valueOf(type.getGenericSuperclass()));
                Stream.of(type.getGenericInterfaces()).map(Type::getTypeName).forEach(signatures::add);
                Stream.of(type.getDeclaredConstructors())
                        .filter(ClassFilesTest::isVisible)
                        .map(Constructor::toGenericString)
                        .forEach(signatures::add);
                Stream.concat(Stream.of(type.getMethods()), Stream.of(type.getDeclaredMethods()))
                        .filter(ClassFilesTest::isVisible)
                        .map(Method::toGenericString)
                        .forEach(signatures::add);
                Stream.concat(Stream.of(type.getFields()), Stream.of(type.getDeclaredFields()))
                        .filter(ClassFilesTest::isVisible)
                        .map(Field::toGenericString)
                        .forEach(signatures::add);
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
        boolean isApi = isApi(type) && Modifier.isPublic(method.getModifiers());
        boolean isChainable = method.getReturnType() == type && !Modifier.isStatic(method.getModifiers());
        return isApi && isChainable && type != Sema.Builder.class;
    }

    private static boolean isApi(Class<?> type) {
        Class<?> outer = type.getEnclosingClass();
        boolean reachable = outer == null ? type.getPackageName().equals(API) : isApi(outer);
        return reachable && Modifier.isPublic(type.getModifiers());
    }

    private static boolean isVisible(Member member) {
        return Modifier.isPublic(member.getModifiers()) || Modifier.isProtected(member.getModifiers());
    }

    private static int layerOf(Class<?> type) {
        return LAYERS.indexOf(type.getPackageName());
    }

    /** Returns the top-level classes of the client that a class file names, whether or not its source imports them. */
    private static List<Class<?>> classesUsedBy(Path file) throws Exception {
        List<Class<?>> used = new ArrayList<>();
        Matcher names = CLASS_OF_CLIENT.matcher(Files.readString(file, ISO_8859_1));
        while (names.find()) {
            used.add(load(names.group().replace('/', '.')));
        }
        return used;
    }

    private static List<Class<?>> classes() throws Exception {
        List<Class<?>> classes = new ArrayList<>();
        for (Path file : classFiles()) {
            classes.add(classOf(file));
        }
        return classes;
    }

    private static List<Path> classFiles() throws Exception {
        try (Stream<Path> files = Files.walk(apiDirectory())) {
            return files.filter(file -> file.toString().endsWith(".class"))
                    .filter(file -> !file.getParent().endsWith("internal/proto"))
                    .toList();
        }
    }

    private static Class<?> classOf(Path file) throws Exception {
        String path = apiDirectory().relativize(file).toString();
        return load(API + "." + path.replace(".class", "").replace(File.separatorChar, '.'));
    }

    private static Class<?> load(String name) throws ClassNotFoundException {
        return Class.forName(name, false, Sema.class.getClassLoader());
    }

    private static Path apiDirectory() throws Exception {
        Path sema = Path.of(requireNonNull(Sema.class.getResource("Sema.class")).toURI());
        return sema.getParent();
    }
}
