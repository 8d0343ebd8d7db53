package libraries

import com.fasterxml.jackson.annotation.JsonProperty
import com.fasterxml.jackson.annotation.JsonTypeInfo
import fusee.Context
import fusee.Engine
import fusee.Step
import java.io.IOException
import java.math.BigDecimal
import java.time.Instant
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.assertThrows
import tools.jackson.module.kotlin.jacksonTypeRef
import tools.jackson.module.kotlin.kotlinModule

data class Line(
    val item: String,
    val cents: Long = 5,
    val isGift: Boolean = false,
    val eTag: String? = null,
) {
    val isFree
        get() = cents == 0L
}

@JsonTypeInfo(use = JsonTypeInfo.Id.SIMPLE_NAME) sealed interface Payment

data class Card(val last: String) : Payment

data object Cash : Payment

data class Order(
    val lines: List<Line>,
    val payments: List<Payment>,
    val total: BigDecimal,
    val at: Instant,
    val pair: Pair<String, Long>,
    val extra: Map<String, Any?>,
    val tags: Set<String> = emptySet(),
)

@JvmInline value class Sku(val text: String)

data class Stock(
    val sku: Sku,
    val others: List<Sku>,
    @get:JsonProperty val count: UInt,
    val spare: Sku?,
)

data class Basket(val cents: List<Long>) {
    val size = cents.size
    val total by lazy { cents.sum() }
}

class Declined(val line: Line) : Exception("declined")

data class Refused(val code: Int, override val message: String, override val cause: Throwable?) :
    RuntimeException()

object SoldOut : Exception()

fun linesOf(item: String) = listOf(Line(item))

fun lineOf(item: String) = Line(item)

fun mail(line: Line) = require(line.cents > 0)

class KotlinTest {
    private fun textOf(code: (Context) -> Any?): String =
        Runs.textOf(
            Engine.builder().mapper { it.addModule(kotlinModule()) }.throwCheckedExceptions(),
            code,
        )

    @Test
    fun dataClassesComeBackEqual() {
        val order =
            Order(
                listOf(Line("tea", 990, true, "a")),
                listOf(Card("42"), Cash),
                BigDecimal("9.90"),
                Instant.EPOCH,
                "a" to 1,
                mapOf("a" to null),
            )
        assertEquals(
            "true",
            textOf { ctx -> ctx.step("echo", { copy: Order -> copy }, order) == order },
        )
    }

    @Test
    fun valueClassesComeBackEqual() {
        val stock = Stock(Sku("a"), listOf(Sku("b")), UInt.MAX_VALUE, null)
        assertEquals("$stock", textOf { ctx -> ctx.step("stock", { stock }) })
    }

    @Test
    fun aCopyComputesItsOtherProperties() {
        val text = textOf { ctx ->
            ctx.step("basket", { Basket(listOf(2, 3)) }).let { it.size to it.total }
        }
        assertEquals("(2, 5)", text)
    }

    @Test
    fun stepsAreLambdasOrReferences() {
        val text = textOf { ctx ->
            val line = ctx.step("line", ::lineOf, "tea")
            ctx.run("mail", ::mail, line)
            ctx.startVoidStep("mail", { mail(line) }).get()
            val unit = ctx.step("mail", { mail(line) })
            val lines =
                ctx.step("lines", Step.typed(jacksonTypeRef<List<Line>>()) { linesOf("tea") })
            listOf(unit, lines == listOf(line), ctx.step("lines", ::linesOf, "tea") == lines)
        }
        assertEquals("[kotlin.Unit, true, true]", text)
    }

    @Test
    fun aCatchBlockGetsEachExceptionAsItsClass() {
        val errors =
            listOf(
                Declined(Line("tea")),
                Refused(51, "no", IOException("reset")),
                SoldOut,
                IOException("gone"),
            )
        val text = textOf { ctx ->
            errors.map { error ->
                try {
                    ctx.run("fail", { throw error })
                } catch (e: Declined) {
                    e.line.item
                } catch (e: Refused) {
                    "${e.code} ${e.message} ${e.cause}"
                } catch (_: SoldOut) {
                    "sold out"
                } catch (e: IOException) {
                    e.message
                }
            }
        }
        assertEquals("[tea, 51 no java.io.IOException: reset, sold out, gone]", text)
    }

    @Test
    fun withoutTheModuleTheErrorNamesIt() {
        val error =
            assertThrows<Throwable> {
                Runs.textOf(Engine.builder()) { ctx -> ctx.step("line", ::lineOf, "tea") }
            }
        assertTrue("it.addModule(kotlinModule())" in "$error", "$error")
    }
}
